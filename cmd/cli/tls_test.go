package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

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
	mustCLI(t, "tls", "ca", "revoke", filepath.Join("revoked", enrolFile))
	for want, flags := range map[string][]string{"did not sign": {"--ca-dir=other", "--dir=short"}, "is revoked": {"--dir=revoked"}, "has neither": {"--dir=other"}} {
		if _, errs, code := cli(t, append([]string{"tls", "ca", "extend"}, flags...)...); code != exitUsage || !strings.Contains(errs, want) {
			t.Errorf("%v: exit %d: %s", flags, code, errs)
		}
	}
	if err := os.Chmod(filepath.Join("short", enrolFile), 0o640); err != nil {
		t.Fatal(err)
	}
	mustCLI(t, "tls", "ca", "extend", "--dir", "short")
	for _, dir := range []string{"default", "short"} {
		if want := end(caFile); !end(dir, enrolFile).Equal(want) || !end(dir, renewFile).Equal(want) {
			t.Errorf("%s: until %s and %s, and the CA until %s", dir, end(dir, enrolFile), end(dir, renewFile), want)
		}
	}
	if info, err := os.Stat(filepath.Join("short", enrolFile)); err != nil || info.Mode().Perm() != 0o644 {
		t.Errorf("an agent of another user cannot read it: %v, %v", info, err)
	}
	once := read("short", enrolFile)
	if mustCLI(t, "tls", "ca", "extend", "--dir", "short"); !bytes.Equal(read("short", enrolFile), once) {
		t.Error("a second run has changed the certificate")
	}
}
