package operatorenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const first, second, third = "https://10.0.0.1:7470", "https://10.0.0.2:7470", "https://10.0.0.3:7470"

func TestAShellReadsTheOrderOfServers(t *testing.T) {
	dir := t.TempDir()
	ca, path := filepath.Join(dir, "ca.pem"), filepath.Join(dir, Name)
	if err := os.WriteFile(path, append(Text(first, ca, "secret"), "export OWN=1"...), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name           string
		up, down, want []string
	}{
		{"one server", []string{first}, nil, []string{first}},
		{"all are up", []string{third, first, second}, nil, []string{first, second, third}},
		{"one is down", []string{third, first}, []string{second}, []string{first, third, second}},
		{"the first is down", []string{second, third}, []string{first}, []string{second, third, first}},
		{"the first is gone", []string{third}, nil, []string{third, first}},
		{"an address with shell syntax", []string{first, second, "https://'$(false)':1"}, nil, []string{first, second}},
	} {
		if err := Find(first, ca, "secret").Save(c.up, c.down); err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command("sh", "-ec", `. "$0"; printf '%s %s %s' "$STARLING_ADDR" "$OWN" "$STARLING_SERVERS"`, path).Output()
		list, kept := strings.CutPrefix(string(out), first+" 1 ")
		if got := Failover(first, list); err != nil || !kept || got != strings.Join(c.want, ",") {
			t.Errorf("%s: the shell has %q (%v), so the order is %s", c.name, out, err, got)
		}
		if got := Failover(second, list); got != second {
			t.Errorf("%s: a command for the second server goes to %s", c.name, got)
		}
	}
	if Find(second, ca, "secret") != nil || Find(first, ca, "other") != nil {
		t.Error("the file is used for another server or token")
	}
}
