package e2e

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// destroy kills a host's agents.
func (s *site) destroy(host string) {
	for file, cmd := range s.agents {
		if strings.HasPrefix(file, s.roots[host]+"/") {
			s.ok(cmd.Process.Kill())
		}
	}
}

func (s *site) shows(text string, args ...string) {
	s.t.Helper()
	s.passes(text, func() (string, string, int) { return cli(s.t, args...) })
}

func (s *site) wantNotSetUp(host string) {
	s.t.Helper()
	if _, err := os.Stat(s.etc(host, "agent.hcl")); !errors.Is(err, fs.ErrNotExist) {
		s.t.Errorf("%s has an agent file: %v", host, err)
	}
}

// staysOut starts a server as its unit would, until it exits with the code that ends the restarts.
func (s *site) staysOut(file string) {
	s.t.Helper()
	s.eventually(time.Minute, func() error {
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
		defer cancel()
		cmd := exec.CommandContext(ctx, testenv.Starling(s.t), "agent", "--config", file)
		if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != 2 || !strings.Contains(string(out), "was removed from its region") {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}

func TestRestoreOntoNewHosts(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := newSite(t)
	s.setUp("h1", "cluster", "init", "--role=server,cache")
	api := s.operate("h1")
	s.setUp("h2", "cluster", "join", tokenIn(mustCLI(t, "cluster", "token", "--role=machine", "--tag=role=web")))
	(&scalingGroup{company: s.company, api: api}).deployVersion("v1")
	_, err := api.SetSecret(t.Context(), "web", "WORD", []byte("kept in the backup"))
	s.ok(err)
	ci, err := api.CreateToken(t.Context(), starling.NewToken{Name: "ci", Role: starling.ACLViewer})
	s.ok(err)
	snapshot, apps := filepath.Join(t.TempDir(), "snapshot"), s.appProcesses()
	mustCLI(t, "operator", "snapshot", "save", snapshot)

	late, err := api.CreateToken(t.Context(), starling.NewToken{Name: "late", Role: starling.ACLOperator})
	s.ok(err)
	for want, env := range map[bool][]string{false: environ(t), true: append(environ(t), "STARLING_TOKEN="+late.Secret)} {
		if out, errs, _ := cliWith(t, env, "operator", "snapshot", "restore", snapshot, "--dry-run"); strings.Contains(out, "the token that you are using") != want {
			t.Errorf("the caller's token is lost: %t; the preview:\n%s%s", want, out, errs)
		}
	}

	// An offline folder of an earlier release lacks two keys.
	incomplete, complete := t.TempDir(), t.TempDir()
	for _, name := range []string{"ca.pem", "ca-key.pem", "upgrade-key.pem"} {
		for _, dir := range []string{incomplete, complete} {
			s.ok(os.WriteFile(filepath.Join(dir, name), []byte(textOf(t, s.etc("h1", "offline/"+name))), 0o600))
		}
	}
	s.ok(os.Remove(s.etc("h1", "saved-keys")))
	warns := func(args ...string) bool {
		out, _, _ := cli(t, append([]string{"doctor", "--config", s.etc("h1", "agent.hcl")}, args...)...)
		return strings.Contains(out, "may lack main.gossip.key, main.seal.key")
	}
	before := warns()
	mustCLI(t, "cluster", "save-keys", complete, "--config", s.etc("h1", "agent.hcl"))
	if got := []bool{before, warns(), warns("--offline", complete), warns("--offline", incomplete)}; !slices.Equal(got, []bool{true, false, false, true}) {
		t.Errorf("doctor warns before, after, of the complete folder and of the other: %v", got)
	}

	ring := s.roots["h1"] + "/var/lib/starling/keyring.json"
	inUse := textOf(t, ring)
	s.ok(os.WriteFile(ring, []byte(`["c2l4dGVlbiBieXRlcyBvaw=="]`), 0o600)) // as during a rotation
	if out, _, _ := cli(t, "doctor", "--config", s.etc("h1", "agent.hcl")); !strings.Contains(out, "may lack main.gossip.key") {
		t.Errorf("with another key in use:\n%s", out)
	}
	s.ok(os.WriteFile(ring, []byte(inUse), 0o600))
	withoutKey := t.TempDir()
	s.ok(errors.Join(os.CopyFS(withoutKey, os.DirFS(complete)), os.Remove(withoutKey+"/ca-key.pem")))
	for dir, want := range map[string]string{complete: "keys were saved", withoutKey: "would fail"} {
		if out, _, _ := cli(t, "doctor", "--config", s.etc("h1", "agent.hcl"), "--offline", dir); !strings.Contains(out, want) {
			t.Errorf("doctor does not say %q:\n%s", want, out)
		}
	}

	restore := func(dir string) []string {
		return []string{"cluster", "init", "--role=server,cache", "--restore", dir, "--snapshot", snapshot}
	}
	refuses(t, "stop the region's earlier servers")(s.try("h3", restore(complete)...))
	s.destroy("h1")
	for _, flags := range [][]string{nil, {"--dry-run"}} {
		out, errs, code := s.try("h3", append(restore(incomplete), flags...)...)
		if code == 0 || !strings.Contains(out, "WORD") {
			t.Errorf("%v without the seal key: exit %d: %s%s", flags, code, out, errs)
		}
		s.wantNotSetUp("h3")
	}

	s.ok(os.WriteFile(filepath.Join(incomplete, "main.seal.key"), []byte(textOf(t, complete+"/main.seal.key")), 0o600))
	s.ok(os.WriteFile(filepath.Join(incomplete, "main.gossip.key"), []byte(mustCLI(t, "operator", "gossip", "keyring", "generate")), 0o600))
	if out, errs, code := s.try("h3", restore(incomplete)...); code == 0 || !strings.Contains(out, "it lacks key") {
		t.Errorf("with another gossip key: exit %d: %s%s", code, out, errs)
	}

	s.setUp("h3", restore(complete)...)
	api = s.operate("h3")
	s.shows("h2 ", "node", "list", "--role=machine", "--state=alive")
	newer := filepath.Join(t.TempDir(), "snapshot")
	mustCLI(t, "operator", "snapshot", "save", newer)
	refuses(t, "restored from another snapshot")(s.try("h3", append(restore(complete), "--snapshot", newer)...))
	refuses(t, "already belongs")(s.try("h3", append(restore(complete), "--dry-run")...))
	if _, err := os.Stat(s.roots["h3"] + "/var/lib/starling/raft/upgraded-from-level-4"); err == nil {
		t.Error("the restored server is taken for one that was upgraded from 41ffba1")
	}
	if now := s.appProcesses(); len(apps) != 1 || !slices.Equal(now, apps) {
		t.Errorf("the app was %v, and is %v", apps, now)
	}
	if res, err := api.Reseal(t.Context()); err != nil || len(res.Closed) > 0 {
		t.Errorf("secrets: %+v, %v", res, err)
	}
	if _, errs, code := cliWith(t, append(environ(t), "STARLING_TOKEN="+ci.Secret), "app", "show", "web"); code != 0 {
		t.Errorf("a token of the snapshot: %s", errs)
	}
	(&scalingGroup{company: s.company, api: api}).deployVersion("v2")
	if got := textOf(t, s.roots["h2"]+"/var/lib/starling/machine/apps/web/current/version"); got != "v2\n" {
		t.Errorf("after the restore the machine has %q", got)
	}

	// The machine follows a second restore of the same snapshot, and the first server stays out.
	s.destroy("h3")
	s.setUp("h4", restore(complete)...)
	s.operate("h4")
	testenv.Until(t, time.Minute, "the machine runs the snapshot's release", func() bool {
		text, err := os.ReadFile(s.roots["h2"] + "/var/lib/starling/machine/apps/web/current/version")
		return err == nil && string(text) == "v1\n"
	})
	s.staysOut(s.etc("h1", "agent.hcl"))
}

func TestHostsAreReplacedAndRemoved(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := newSite(t)
	s.threeHosts()
	refuses(t, "is alive")(cli(t, "cluster", "token", "--replace", "h1"))
	refuses(t, "was set up with --zone")(s.try("h1", "cluster", "init", "--zone=b"))
	refuses(t, "the token is for")(s.try("h2", "cluster", "join", tokenIn(mustCLI(t, "cluster", "token", "--role=machine"))))

	forWeb := tokenIn(mustCLI(t, "cluster", "token", "--role=machine", "--tag=role=web"))
	refuses(t, "the token is for role=web")(s.try("h5", "cluster", "join", forWeb, "--tag=role=db"))
	refuses(t, "cannot reach 0.0.0.0")(s.try("h5", "cluster", "init", "--advertise=0.0.0.0"))
	s.addresses = map[string]string{"h2-server": "5"}
	refuses(t, "already has a member")(s.try("h2-server", "cluster", "join", forWeb))
	s.wantNotSetUp("h5")

	s.destroy("h1") // whose address is the one in operator.env
	var token string
	s.eventually(2*time.Minute, func() error {
		out, errs, _ := cli(t, "cluster", "token", "--replace", "h1")
		if token = tokenIn(out); token == "" {
			return errors.New(errs)
		}
		return nil
	})
	s.shows("revoked", "node", "status", "h1")
	token = tokenIn(mustCLI(t, "cluster", "token", "--replace", "h1")) // as after the first has expired
	refuses(t, "the token is for host h1")(s.try("h5", "cluster", "join", token))
	old := s.etc("h1", "agent.hcl")
	s.roots["h1"] = ""
	s.addresses = map[string]string{"h1": "4"}
	s.setUp("h1", "cluster", "join", token)
	s.shows("healthy: true; 1 more may fail", "operator", "autopilot", "health")
	s.passes("v1", func() (string, string, int) {
		text, err := os.ReadFile(s.roots["h1"] + "/var/lib/starling-machine/machine/apps/web/current/version")
		return string(text), fmt.Sprint(err), 0
	})

	s.staysOut(old)
	mustCLI(t, "server", "leave", "--addr", "https://"+s.subnet+"3:7470")
	s.staysOut(s.etc("h3", "agent.hcl"))
	s.eventually(time.Minute, func() error {
		out, errs, _ := cli(t, "operator", "raft", "list-peers")
		if strings.Count(out, s.subnet) != 2 || !strings.Contains(out, s.subnet+"4:") {
			return errors.New(out + errs)
		}
		return nil
	})
}

func TestLostRegionIsRemovedAndFoundedAgain(t *testing.T) {
	testenv.Slow(t)
	if out, _, code := cli(t, "doctor", "--role=worker"); code != 0 {
		t.Skip("a new region's first host is a worker too:\n", out)
	}
	t.Parallel()
	s := newSite(t)
	s.setUp("h1", "cluster", "init", "--role=server,cache,machine", "--tag=role=web")
	found := func(host string) {
		s.operate("h1")
		s.setUp(host, "cluster", "join", tokenIn(mustCLI(t, "cluster", "token", "--new-region", "eu", "--ca-dir", s.etc("h1", "offline"))), "--tag=role=web")
		s.shows("eu", "region", "list")
	}
	found("h2")
	if out := mustCLI(t, "node", "token", "list"); !regexp.MustCompile(`region eu .* 1 of 1`).MatchString(out) {
		t.Errorf("the region's join token is not used up:\n%s", out)
	}
	(&scalingGroup{company: s.company, api: s.operate("h2")}).deployVersion("v1")
	ofLostRegion := append(environ(t), "STARLING_ADDR=https://"+s.subnet+"1:7470")
	s.passes("web", func() (string, string, int) { return cliWith(t, ofLostRegion, "app", "list") })
	ci, err := s.operate("h2").CreateToken(t.Context(), starling.NewToken{Name: "ci", Role: starling.ACLViewer})
	s.ok(err)
	asCI := append(slices.Clone(ofLostRegion), "STARLING_TOKEN="+ci.Secret)
	s.passes("web", func() (string, string, int) { return cliWith(t, asCI, "app", "list") })
	s.operate("h2")
	snapshot := filepath.Join(t.TempDir(), "eu.snapshot")
	s.eventually(time.Minute, func() error {
		if mustCLI(t, "operator", "snapshot", "save", snapshot); !strings.Contains(textOf(t, snapshot), s.subnet+"1:7471") {
			return errors.New("the snapshot lacks the other region")
		}
		return nil
	})
	s.operate("h1")
	refuses(t, "responded within")(cli(t, "region", "remove", "eu"))
	s.destroy("h2")
	s.eventually(time.Minute, func() error {
		if _, errs, _ := cli(t, "region", "remove", "eu"); !strings.Contains(errs, "is the home of app web") {
			return errors.New(errs)
		}
		return nil
	})
	refuses(t, "revoke it there")(cli(t, "acl", "token", "revoke", ci.ID))
	mustCLI(t, "acl", "token", "revoke", ci.ID, "--copy")
	refuses(t, "token")(cliWith(t, asCI, "app", "list"))
	s.shows("", "region", "takeover", "eu")
	readManualOf(t, "operate.md", "Remove a region").run("starling region remove us-east", "us-east", "eu")
	removals := s.roots["h2"] + "/var/lib/starling/raft/removed.json"
	unaware := textOf(t, removals)
	s.staysOut(s.etc("h2", "agent.hcl"))
	if out := mustCLI(t, "region", "list"); strings.Contains(out, "eu") {
		t.Errorf("after the removal:\n%s", out)
	}
	if _, _, code := cliWith(t, ofLostRegion, "app", "list"); code == 0 {
		t.Error("a token of the removed region is valid")
	}
	(&scalingGroup{company: s.company, api: s.operate("h1")}).deployVersion("v2")

	found("h3")
	api := s.operate("h3")
	s.shows("web", "app", "list")
	s.shows("web", "app", "list", "--addr", "https://"+s.subnet+"1:7470") // the home knows the new region's token

	s.ok(os.WriteFile(removals, []byte(unaware), 0o600)) // as a server that returns only now
	s.staysOut(s.etc("h2", "agent.hcl"))
	(&scalingGroup{company: s.company, api: api}).deployVersion("v3")
	refuses(t, "still has server h3")(s.try("h4", "cluster", "init", "--restore", s.etc("h1", "offline"), "--snapshot", snapshot, "--force"))
	s.shows("founded again", "region", "list")
	s.shows("founded again", "region", "list", "--addr", "https://"+s.subnet+"1:7470")
	for _, host := range []string{"h1", "h3"} {
		if got := textOf(t, s.roots[host]+"/var/lib/starling-machine/machine/apps/web/current/version"); got != "v3\n" {
			t.Errorf("%s has %q", host, got)
		}
	}
}

func TestStatusWarnsOfAMissedUpgrade(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s, older := newSite(t), filepath.Join(t.TempDir(), "starling")
	if out, err := exec.Command("go", "build", "-buildvcs=false", "-ldflags", "-X main.version=0.9.0", "-o", older, "../cmd/starling").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	s.setUp("h1", "cluster", "init", "--role=server,machine")
	s.operate("h1")
	if out, errs, _ := cli(t, "status"); strings.Contains(out+errs, "missed an upgrade") {
		t.Errorf("with one version:\n%s%s", out, errs)
	}
	s.binary = older
	s.setUp("h2", "cluster", "join", tokenIn(mustCLI(t, "cluster", "token", "--role=machine")))
	s.shows(" 0.9.0\n", "node", "list")
	s.passes("0.9.0 on 1", func() (string, string, int) {
		out, errs, code := cli(t, "status")
		return out + errs, "", code
	})
	s.destroy("h2")
	s.eventually(time.Minute, func() error {
		if out, errs, _ := cli(t, "status"); strings.Contains(out+errs, "missed an upgrade") {
			return errors.New("a dead agent still counts")
		}
		return nil
	})
}
