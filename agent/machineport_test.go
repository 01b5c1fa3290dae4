package agent

import (
	"net"
	"testing"

	"github.com/starlingdeploy/starling"
)

func TestMachinePortGoesToItsUser(t *testing.T) {
	for name, c := range map[string]struct {
		first, second portUse
		listens       bool
		want          string
	}{
		"the first runs without it": {first: portUse{up: true}, want: "second"},
		"the first listens":         {first: portUse{up: true}, listens: true, want: "first"},
		"the first is starting":     {want: "first"},
		"both name it":              {first: portUse{named: true, up: true}, second: portUse{named: true}, want: "first"},
		"only the second names it":  {second: portUse{named: true}, want: "second"},
	} {
		t.Run(name, func(t *testing.T) {
			port := 1 // nothing listens there
			if c.listens {
				ln, err := net.Listen("tcp", "127.0.0.1:0")
				if err != nil {
					t.Fatal(err)
				}
				defer ln.Close()
				port = ln.Addr().(*net.TCPAddr).Port
			}
			b := openBook(t, t.TempDir(), port)
			b.note("first", c.first)
			b.note("second", c.second)
			for i, app := range []string{"first", "second", "first", "second"} {
				got, err := b.assign(app, &starling.DeploySpec{})
				if err != nil || i > 0 && (got[""] == port) != (app == c.want) {
					t.Errorf("step %d: %s has %v, %v; the machine's port is %d", i, app, got, err, port)
				}
			}
		})
	}
}

func TestNamesPort(t *testing.T) {
	for arg, want := range map[string]bool{"-p$PORT": true, "${PORT:-80}": true, "$PORT_ADMIN": false, "REPORT": false} {
		if got := namesPort(&starling.DeploySpec{Run: []string{"x", arg}}); got != want {
			t.Errorf("%s: %t", arg, got)
		}
	}
}
