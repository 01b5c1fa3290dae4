package e2e

import (
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestUnsavedKeysAndUnreadableStoresAreReported(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	bucket, link := t.TempDir(), t.TempDir()+"/link"
	s := newSite(t)
	block := func(dir string) string {
		return "--object-store=" + testenv.WriteFile(t, "store.hcl", fmt.Sprintf("object_store { url = %q }", "file://"+dir))
	}
	join := func(host, role string, flags ...string) {
		s.setUp(host, append([]string{"cluster", "join", tokenIn(mustCLI(t, "cluster", "token", "--role="+role))}, flags...)...)
	}
	s.setUp("h1", "cluster", "init", "--role=server,cache,machine", "--tag=role=web", block(bucket))
	api := s.operate("h1")
	problems := func(pattern string) {
		t.Helper()
		s.eventually(time.Minute, func() error {
			regions, err := api.Regions(t.Context())
			if err != nil {
				return err
			}
			if o := regions[0].ObjectStore; o == nil || !regexp.MustCompile(pattern).MatchString(problemsText(o)) {
				return fmt.Errorf("want problems %s: %+v", pattern, o)
			}
			return nil
		})
	}
	doctor := func(host, pattern string) {
		t.Helper()
		s.eventually(time.Minute, func() error {
			if out, _, _ := cli(t, "doctor", "--config", s.etc(host, "agent.hcl")); !regexp.MustCompile(pattern).MatchString(out) {
				return fmt.Errorf("want %s on %s:\n%s", pattern, host, out)
			}
			return nil
		})
	}
	const none = `^\[\]$`
	(&scalingGroup{company: s.company, api: api}).deployVersion("v1")
	problems(none)

	seal := s.etc("h1", "seal.key")
	s.ok(os.WriteFile(seal+".new", []byte(mustCLI(t, "operator", "gossip", "keyring", "generate")+textOf(t, seal)), 0o600))
	s.ok(os.Rename(seal+".new", seal))
	join("h2", "server")
	s.ok(os.Symlink(bucket, link))
	join("h3", "cache", block(link))
	doctor("h2", "warning +backup .* current encryption key\n")
	problems("current encryption key run")
	mustCLI(t, "cluster", "save-keys", t.TempDir(), "--config", s.etc("h2", "agent.hcl"))
	doctor("h1", "ok +backup") // it reads only h1's files
	problems(none)

	doctor("h3", "ok +object store")
	s.ok(os.Remove(link))
	s.ok(os.Mkdir(link, 0o700)) // as if the file system were not mounted
	doctor("h3", "failed +object store")
	problems("h3.* cannot read the store: list [^ ]*/…: ")
	s.destroy("h3")
	problems(none)
}

func problemsText(o *starling.ObjectStoreStatus) string {
	if o.Problems == nil {
		return "[]"
	}
	return fmt.Sprint(*o.Problems)
}
