package worker

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/worker/userns"
)

func TestAnUpgradeAloneChangesNoEngine(t *testing.T) {
	const buildKit, buildah = "buildkitd buildctl runc", "buildah runc"
	for name, c := range map[string]struct {
		upgraded              bool
		first, later, setting string // programs at the first start, and those added afterwards
		want                  string
	}{
		"new":                         {false, buildKit + " " + buildah, "", "", "[buildkit buildah]"},
		"upgraded":                    {true, buildKit + " " + buildah, "", "", "[buildah]"},
		"installed after the upgrade": {true, buildah, buildKit, "", "[buildkit buildah]"},
		"had no engine":               {true, buildKit, buildah, "", "[buildah]"},
		"upgraded, with a setting":    {true, buildKit + " " + buildah, "", "buildkit", "[buildkit]"},
		"new, with a setting":         {false, buildKit + " " + buildah, "", "buildah", "[buildah]"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newSandboxRecorder(t)
			r.cfg.DataDir, r.cfg.Engine = t.TempDir(), c.setting
			if c.upgraded {
				r.check(os.Mkdir(filepath.Join(r.cfg.DataDir, "layers"), 0o700))
			}
			for _, programs := range []string{c.first, c.later} {
				for program := range strings.FieldsSeq(programs) {
					r.write(filepath.Join(r.bin, program), "")
				}
				w, err := New(t.Context(), r.cfg)
				if r.check(err); fmt.Sprint(w.engines) != c.want {
					t.Errorf("after %q: %v", programs, w.engines)
				}
			}
			r.cfg.Engine = ""
			if engines, err := engineOrder(&r.cfg); err != nil || !c.upgraded && len(engines) != 2 {
				t.Errorf("without a setting: %v, %v", engines, err)
			}
		})
	}
	if err := CheckEngine("docker"); fmt.Sprint(err) != `worker.dockerfile_engine: "docker": use buildkit or buildah` {
		t.Error(err)
	}
}

func TestAWorkerNoticesAChangeOfItsEngines(t *testing.T) {
	ids, err := userns.Find()
	if err != nil {
		t.Skip(err)
	}
	r := newSandboxRecorder(t)
	r.needNamespace(ids)
	want := func(description string, tested bool) {
		t.Helper()
		r.check(os.RemoveAll(r.bin + "/prlimit.argv"))
		r.findEngine(t.Context())
		_, err := os.Stat(r.bin + "/prlimit.argv")
		if got := r.Engine(); !strings.Contains(got, description) || (err == nil) != tested || r.dockerfileSupport().BuildKit != strings.HasPrefix(got, "BuildKit") {
			t.Errorf("got %q, want %q; tested: %v", got, description, err == nil)
		}
	}
	r.write(r.bin+"/buildah", "")
	r.write(r.bin+"/runc", "")
	want("buildah 1.43, whose images can differ from Docker's. BuildKit is recommended (BuildKit is missing", true)
	want("buildah 1.43", false)
	r.doubtEngine()
	want("buildah 1.43", true)
	r.write(r.bin+"/buildkitd", "")
	r.write(r.bin+"/buildctl", "")
	r.write(r.bin+"/prlimit", strings.Replace(recordingPrlimit, "exit 0", `case "$*" in *buildctl*) exit 1 ;; esac`, 1))
	want("(BuildKit cannot run in the sandbox", true)
	r.write(r.bin+"/prlimit", strings.Replace(recordingPrlimit, "buildah version 1.43.0", "buildkitd github.com/moby/buildkit v0.26.3", 1))
	want("BuildKit 0.26", true)
	want("BuildKit 0.26", false)
}
