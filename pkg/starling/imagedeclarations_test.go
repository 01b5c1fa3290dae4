package starling

import (
	"strconv"
	"strings"
	"testing"
)

func TestImageWarnings(t *testing.T) {
	type names = map[string]string
	db := &Container{Volumes: names{"db": "/var/db"}}
	for name, c := range map[string]struct {
		volumes, ports string
		spec           DeploySpec
		now, previous  *Container
		want           []string
	}{
		"kept":                  {volumes: "/var/db/ var/db //var/x/../db/sub", now: db, previous: db},
		"kept by data_dir":      {volumes: "/var/db", now: &Container{DataDir: "/var"}},
		"unnamed":               {volumes: "/var/db2 /var", now: db},
		"unnamed, then covered": {volumes: "/var/db/a", now: db, previous: &Container{}, want: []string{`"/var/db/a" no longer shows`}},
		"unnamed, then named":   {volumes: "/var/db", now: db, previous: &Container{}},
		"too long":              {volumes: strings.Repeat("/a", 200), now: db, want: []string{"not all were checked"}},
		"removed":               {volumes: "/var/db", now: &Container{}, previous: db, want: []string{"in volume db, and this release does not keep"}},
		"no container":          {previous: db, want: []string{"does not keep"}},
		"renamed":               {now: &Container{Volumes: names{"pg": "/var/db"}}, previous: db, want: []string{"mounts volume pg"}},
		"moved up":              {now: &Container{Volumes: names{"db": "/var"}}, previous: db, want: []string{`mounts volume db at "/var"`}},
		"to data_dir":           {now: &Container{DataDir: "/var/db"}, previous: db, want: []string{"mounts container.data_dir"}},
		"covered":               {now: &Container{DataDir: "/var", Volumes: db.Volumes}, previous: &Container{DataDir: "/var"}, want: []string{`"/var/db" no longer`}},
		"added":                 {now: db, previous: &Container{}},
		"right port":            {ports: "80/tcp 443 x/tcp 99999", now: &Container{Port: 443}},
		"named port":            {ports: "80", now: &Container{Port: 1, Ports: map[string]int{"admin": 80}}},
		"nothing exposed":       {now: &Container{Port: 80}},
		"wrong port":            {ports: "80/tcp 53/UDP", now: &Container{Port: 53}, want: []string{"container.port is 53", "UDP port 53"}},
		"host network":          {ports: "80 53/udp", now: db, spec: DeploySpec{Port: 80}},
		"no port":               {ports: "80", now: db},
		"other port":            {ports: "443 80", now: db, spec: DeploySpec{Port: 8080}, want: []string{"container.port = 80"}},
		"proxy":                 {ports: "80", now: db, spec: DeploySpec{Port: 80, Switch: SwitchProxy}, want: []string{"container.port = 80"}},
	} {
		var image ImageDeclarations
		image.Add(strings.Fields(c.volumes), strings.Fields(c.ports))
		c.spec.Container = c.now
		got := image.Warnings(&c.spec, c.previous)
		ok := len(got) == len(c.want)
		for i := 0; ok && i < len(got); i++ {
			ok = strings.Contains(got[i], c.want[i])
		}
		if !ok {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestImageWarningsAreBounded(t *testing.T) {
	var many []string
	for n := range 10_000 {
		many = append(many, strconv.Itoa(n))
	}
	var image ImageDeclarations
	image.Add(many, many)
	if got := strings.Join(image.Warnings(&DeploySpec{Container: &Container{Port: 65000}}, nil), "\n"); len(got) > 2000 || !strings.Contains(got, "not all were checked") {
		t.Error(got)
	}
}
