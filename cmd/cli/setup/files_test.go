package setup

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// A file keeps the SELinux label of the directory in which it was created, and systemd may not read that of /tmp.
func TestFilesAreCreatedInTheirOwnDirectory(t *testing.T) {
	dir, temporary, longAgo := t.TempDir(), t.TempDir(), time.Unix(1e9, 0)
	t.Setenv("TMPDIR", temporary)
	if err := os.Chtimes(temporary, longAgo, longAgo); err != nil {
		t.Fatal(err)
	}
	if err := writeFile(filepath.Join(dir, memberUnit), []byte("text"), 0o644, -1); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(temporary); err != nil || !info.ModTime().Equal(longAgo) {
		t.Errorf("the file was created in the temporary directory (%v)", err)
	}
}

func TestManualStatesTheLifetimeThatServersGiveTokens(t *testing.T) {
	page, err := os.ReadFile("../../../docs/access.md")
	if err != nil {
		t.Fatal(err)
	}
	example, err := os.ReadFile("../../../packaging/server.hcl")
	if err != nil {
		t.Fatal(err)
	}
	days := regexp.MustCompile(`packaged example set that to (\d+) days`).FindSubmatch(page)
	if days == nil {
		t.Fatal("docs/access.md does not state it")
	}
	var p plan
	p.Roles = []starling.Role{starling.RoleServer}
	setting := regexp.MustCompile(`default_token_ttl += "` + string(days[1]) + `d"`)
	for _, file := range [][]byte{new(Host).memberConfig(&p), example} {
		if !setting.Match(file) {
			t.Errorf("docs/access.md says %s days, but the agent file is:\n%s", days[1], file)
		}
	}
}
