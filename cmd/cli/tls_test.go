package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/keyfiles"
	"github.com/starlingdeploy/starling/pki"
)

func TestAuthoritiesLastAsLongAsTheCAOrAreExtended(t *testing.T) {
	t.Chdir(t.TempDir())
	read := func(path ...string) []byte {
		t.Helper()
		text, err := os.ReadFile(filepath.Join(path...))
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	end := func(path ...string) time.Time {
		t.Helper()
		cert, _, err := pki.ParseAuthority(read(path...))
		if err != nil {
			t.Fatal(err)
		}
		return cert.NotAfter
	}
	mustCLI(t, "tls", "ca", "create")
	mustCLI(t, "tls", "ca", "create", "--dir", "other")
	for _, kind := range []string{"enrol", "renewal"} {
		mustCLI(t, "tls", "ca", kind, "--region", "r1", "--dir", "default")
		mustCLI(t, "tls", "ca", kind, "--region", "r1", "--dir", "short", "--ttl", "365d")
		mustCLI(t, "tls", "ca", kind, "--region", "r1", "--dir", "revoked", "--ttl", "365d")
	}
	mustCLI(t, "tls", "ca", "revoke", filepath.Join("revoked", keyfiles.Enrol))
	for want, flags := range map[string][]string{"did not sign": {"--ca-dir=other", "--dir=short"}, "is revoked": {"--dir=revoked"}, "has neither": {"--dir=other"}} {
		if _, errs, code := cli(t, append([]string{"tls", "ca", "extend"}, flags...)...); code != exit.Usage || !strings.Contains(errs, want) {
			t.Errorf("%v: exit %d: %s", flags, code, errs)
		}
	}
	if err := os.Chmod(filepath.Join("short", keyfiles.Enrol), 0o640); err != nil {
		t.Fatal(err)
	}
	mustCLI(t, "tls", "ca", "extend", "--dir", "short")
	for _, dir := range []string{"default", "short"} {
		if want := end(keyfiles.CA); !end(dir, keyfiles.Enrol).Equal(want) || !end(dir, keyfiles.Renew).Equal(want) {
			t.Errorf("%s: until %s and %s, and the CA until %s", dir, end(dir, keyfiles.Enrol), end(dir, keyfiles.Renew), want)
		}
	}
	if info, err := os.Stat(filepath.Join("short", keyfiles.Enrol)); err != nil || info.Mode().Perm() != 0o644 {
		t.Errorf("an agent of another user cannot read it: %v, %v", info, err)
	}
	once := read("short", keyfiles.Enrol)
	if mustCLI(t, "tls", "ca", "extend", "--dir", "short"); !bytes.Equal(read("short", keyfiles.Enrol), once) {
		t.Error("a second run has changed the certificate")
	}
}
