package starling

import (
	"strings"
	"testing"
)

func TestDatabasesRunAloneOrGetAWarning(t *testing.T) {
	volumes := map[string]string{"data": "/data"}
	for name, tt := range map[string]struct {
		spec    DeploySpec
		overlap bool
		warning string
	}{
		"no data":      {DeploySpec{Container: &Container{}}, true, ""},
		"volume":       {DeploySpec{Container: &Container{Volumes: volumes}}, false, ""},
		"HTTP service": {DeploySpec{Container: &Container{Volumes: volumes}, Health: &Health{HTTP: "http://localhost:$PORT"}}, false, ""},
		"shared":       {DeploySpec{Container: &Container{Volumes: volumes, ShareVolumes: true}}, true, ""},
		"data_dir":     {DeploySpec{Container: &Container{DataDir: "/data"}}, false, ""},
		"copies":       {DeploySpec{Container: &Container{Volumes: volumes}, Processes: map[string]Process{"web": {Count: 3}}}, false, "count = 1"},
		"another user": {DeploySpec{Container: &Container{Volumes: volumes, User: "app"}}, false, "keep their owners"},
	} {
		previous := *tt.spec.Container
		tt.spec.Switch, previous.User = SwitchProxy, ""
		got := strings.Join(new(ImageDeclarations).Warnings(&tt.spec, &previous), "\n")
		if overlap := tt.spec.SwitchPlans()[0].Overlap; overlap != tt.overlap || !strings.Contains(got, tt.warning) || tt.warning == "" && got != "" {
			t.Errorf("%s: overlap %v, warnings %q", name, overlap, got)
		}
	}
}

func TestInvalidVolumesAreRefused(t *testing.T) {
	for _, volumes := range []map[string]string{
		{"../x": "/a"}, {".seed": "/a"}, {"a": "a"}, {"a": ""}, {"a": "/"}, {"a": "/b/../c"}, {"a": "/proc/x"}, {"a": "/state"}, {"a": "/b", "c": "/b"},
	} {
		spec := DeploySpec{Container: &Container{Volumes: volumes, DataDir: "/state"}}
		if err := spec.validateContainer(); !IsInvalid(err) {
			t.Errorf("%v: %v", volumes, err)
		}
	}
}

func TestAnImageWithAnotherUserGetsAWarning(t *testing.T) {
	spec := &DeploySpec{Container: &Container{Volumes: map[string]string{"data": "/data"}}}
	for user, want := range map[string]int{"app": 0, "": 0, "0:0": 0, "nobody": 1} {
		if got := (&ImageDeclarations{User: user}).Warnings(spec, &Container{User: "app", Volumes: spec.Container.Volumes}); len(got) != want {
			t.Errorf("%q: %q", user, got)
		}
	}
}
