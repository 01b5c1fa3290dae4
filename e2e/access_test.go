package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// refuses expects a command to have failed with some words.
func refuses(t *testing.T, words string) func(out, errs string, code int) {
	return func(out, errs string, code int) {
		t.Helper()
		if code == 0 || !strings.Contains(errs, words) {
			t.Errorf("exit %d, want a refusal with %q: %s%s", code, words, out, errs)
		}
	}
}

func TestManualNeverLockedOut(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := planInProcess(t, devcluster.Size{Regions: 1, Servers: 3})
	servers := c.w.Procs
	for _, p := range servers {
		b, err := os.ReadFile(p.Config)
		if err := errors.Join(err, os.WriteFile(p.Config, bytes.ReplaceAll(b, []byte("acl = false"), []byte("acl = true")), 0o600)); err != nil {
			t.Fatal(err)
		}
		c.run(p)
	}
	leader, _ := c.leader()
	follower := servers[slices.IndexFunc(servers, func(p *devcluster.Proc) bool { return p != leader })]
	c.use(follower)
	soon := func(ok bool, args ...string) {
		t.Helper()
		c.eventually(time.Minute, func() error {
			if _, errs, code := cli(t, args...); (code == 0) != ok {
				return fmt.Errorf("%v: exit %d: %s", args, code, errs)
			}
			return nil
		})
	}
	use := func(printed string) (id string) {
		words := strings.Fields(printed)
		setenv(t, "STARLING_TOKEN", words[len(words)-1])
		for _, p := range servers {
			soon(true, "acl", "token", "list", "--addr", "http://"+p.HTTP)
		}
		return words[1]
	}

	m := readManualOf(t, "access.md", "The last operator token")
	first := use(mustCLI(t, "acl", "bootstrap"))
	last := use(mustCLI(t, "acl", "token", "create", "--role", "operator", "--name", "ann"))
	m.run("starling acl token revoke ID", "ID", first)
	api, err := client.New(client.Config{Addr: "http://" + follower.HTTP, Token: lookup(environ(t))("STARLING_TOKEN")})
	if err != nil {
		t.Fatal(err)
	}
	testenv.WantError(t, api.RevokeToken(t.Context(), last), starling.ErrConflict, "last operator token")
	refuses(t, "last operator token")(m.try("starling acl token revoke ID", "ID", last))
	m.run("starling acl token revoke ID --yes", "ID", last)
	soon(false, "acl", "token", "list")
	refuses(t, "operator token already")(cli(t, "acl", "bootstrap"))

	m = readManualOf(t, "backup.md", "Operator tokens are lost")
	const reset = "starling acl reset /var/lib/starling --addr https://localhost:7470"
	data := filepath.Join(filepath.Dir(follower.Config), "data")
	refuses(t, "specify a server's data_dir")(m.try(reset, "/var/lib/starling", t.TempDir(), "https://localhost:7470", "http://"+follower.HTTP))
	refuses(t, "does not contain this proof")(m.try(reset, "/var/lib/starling", data, "https://localhost:7470", "http://"+leader.HTTP))
	use(m.run(reset, "/var/lib/starling", data, "https://localhost:7470", "http://"+follower.HTTP))
	proofsAreGoodOnce(t, api, filepath.Join(data, starling.ResetFile))

	m = readManualOf(t, "operate.md", "Another leader")
	refuses(t, "see list-peers for the names")(m.try("starling operator raft transfer-leadership s2"))
	for range 2 {
		if out := m.run("starling operator raft transfer-leadership s2", "s2", follower.Name); !strings.HasPrefix(out, follower.Name+" leads") {
			t.Errorf("to %s: %s", follower.Name, out)
		}
	}
	m.run("starling operator raft transfer-leadership")

	m = readManualOf(t, "backup.md", "Without a leader")
	health := func(want string) {
		t.Helper()
		c.eventually(time.Minute, func() error {
			if out := m.run("starling operator autopilot health --stale"); !strings.Contains(out, want) || strings.Count(out, "r1-server-") != 3 {
				return errors.New(out)
			}
			return nil
		})
	}
	health("healthy: true; 1 more may fail")
	for _, p := range servers {
		if p != follower {
			c.end(p.Name)
		}
	}
	health("healthy: false; 0 more may fail")
	for _, command := range []string{"starling server members --stale", "starling operator raft list-peers --stale"} {
		if out := m.run(command); !strings.Contains(out, follower.Name) || !strings.Contains(out, leader.Name) {
			t.Errorf("%s: %s", command, out)
		}
	}

	// After a restart without a quorum, the server still knows the token and its peers.
	c.end(follower.Name)
	c.run(follower)
	for command, want := range map[string]string{
		"starling server members --stale":            follower.Name,
		"starling operator raft list-peers --stale":  leader.Name,
		"starling operator autopilot health --stale": "healthy: false",
	} {
		c.eventually(time.Minute, func() error {
			if out, errs, code := m.try(command); code != 0 || !strings.Contains(out, want) {
				return fmt.Errorf("%s after a restart: exit %d: %s%s", command, code, out, errs)
			}
			return nil
		})
	}
}

func proofsAreGoodOnce(t *testing.T, api *client.Client, file string) {
	t.Helper()
	digest := starling.DigestOf([]byte("proof")).String()
	try := func(proof string, want error) {
		t.Helper()
		if _, err := api.ResetToken(t.Context(), proof); !errors.Is(err, want) {
			t.Errorf("%q: %v, want %v", proof, err, want)
		}
	}
	put := func(age time.Duration) {
		if err := errors.Join(os.WriteFile(file, []byte(digest), 0o600), os.Chtimes(file, time.Time{}, time.Now().Add(-age))); err != nil {
			t.Fatal(err)
		}
	}
	put(time.Hour)
	try("proof", starling.ErrForbidden)
	put(0)
	try(digest, starling.ErrForbidden)
	try("proof", nil)
	try("proof", starling.ErrForbidden)
}
