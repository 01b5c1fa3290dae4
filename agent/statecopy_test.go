package agent

import (
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestDamagedPortsAndUsersAreRestored(t *testing.T) {
	dir, from := t.TempDir(), testenv.PortBlock(t)
	open := func() (*portBook, *userBook) {
		users := &userBook{log: slog.New(slog.DiscardHandler), apps: map[string]int{}}
		if err := users.open(dir); err != nil {
			t.Fatal(err)
		}
		return openBookAt(t, dir, from, from+3), users
	}
	damage := func(suffix, text string) {
		for _, name := range []string{portsName, usersName} {
			if err := os.WriteFile(filepath.Join(dir, name+suffix), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	ports, users := open()
	for _, app := range []string{"web", "api"} {
		if _, err := ports.assign(app, &starling.DeploySpec{}); err != nil {
			t.Fatal(err)
		}
		users.of(app)
	}
	for _, text := range []string{"", `{"web":`, "\x00\x00", "null", `{"other":"x"}`} {
		for _, suffix := range []string{"", copySuffix} { // each start repairs the file that the next one needs
			damage(suffix, text)
			if p, u := open(); !reflect.DeepEqual(p.apps, ports.apps) || !reflect.DeepEqual(u.apps, users.apps) {
				t.Errorf("with %q in *.json%s: ports %v, users %v", text, suffix, p.apps, u.apps)
			}
		}
	}
	damage("", "")
	damage(copySuffix, "")
	if err := ports.open(dir, DefaultPorts, nil, nil); err == nil || !strings.Contains(err.Error(), portsName) {
		t.Errorf("with both files damaged: %v", err)
	}
}
