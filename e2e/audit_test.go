package e2e

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/webhook"
)

// trailReceiver is a webhook or a syslog that keeps what it gets.
type trailReceiver struct {
	secret atomic.Pointer[string] // nil: the webhook is down
	mu     sync.Mutex
	lines  []byte
}

func (r *trailReceiver) add(lines string) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines = append(r.lines, lines...)
	return r.lines
}

func (r *trailReceiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(req.Body)
	if secret := r.secret.Load(); secret == nil || err != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
	} else if _, err := webhook.Verify("generic", *secret, req.Header, body, time.Now()); err != nil {
		http.Error(w, err.Error(), http.StatusForbidden)
	} else {
		r.add(string(body))
	}
}

func (r *trailReceiver) syslog(l net.Listener) {
	for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
		for in, n := bufio.NewReader(conn), 0; ; {
			if _, err := fmt.Fscan(in, &n); err != nil {
				break
			}
			message := make([]byte, 1+n)
			if _, err := io.ReadFull(in, message); err != nil {
				break
			}
			_, line, _ := strings.Cut(string(message), " audit - ")
			r.add(line + "\n")
		}
		conn.Close()
	}
}

// passes waits until a command succeeds and prints some words.
func (c *cluster) passes(words string, try func() (out, errs string, code int)) {
	c.t.Helper()
	c.eventually(2*time.Minute, func() error {
		if out, errs, code := try(); code != 0 || !strings.Contains(out, words) {
			return fmt.Errorf("want %q, got exit %d: %s%s", words, code, out, errs)
		}
		return nil
	})
}

// recorded waits for an entry that has all the words.
func (c *cluster) recorded(api *client.Client, words ...string) {
	c.t.Helper()
	c.eventually(2*time.Minute, func() error {
		all, err := api.AuditEntries(c.t.Context(), starling.AuditFilter{Limit: 1000})
		for i := range all {
			line, lineErr := json.Marshal(&all[i])
			if !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(string(line), w) }) {
				return lineErr
			}
			err = errors.Join(err, errors.New(string(line)))
		}
		return errors.Join(fmt.Errorf("no entry has %q", words), err)
	})
}

func TestManualAuditTrail(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c, dir := planInProcess(t, devcluster.Size{Regions: 1, Servers: 3}), t.TempDir()
	ok := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	for _, p := range c.w.Procs {
		b, err := os.ReadFile(p.Config)
		ok(err, os.WriteFile(p.Config, []byte(strings.NewReplacer("acl = false", "acl = true", "server {", "server {\nnotify_local = true").Replace(string(b))), 0o600))
		c.run(p)
	}
	leader, _ := c.leader()
	follower := c.w.Procs[slices.IndexFunc(c.w.Procs, func(p *devcluster.Proc) bool { return p != leader })]
	c.use(follower)
	lastWord := func(s string) string { return strings.Fields(s)[len(strings.Fields(s))-1] }
	as := func(secret string) *client.Client {
		api, err := client.New(client.Config{Addr: "http://" + follower.HTTP, Token: secret})
		ok(err)
		c.eventually(time.Minute, func() error { _, err := api.Apps(t.Context()); return err })
		return api
	}
	root := lastWord(mustCLI(t, "acl", "bootstrap"))
	setenv(t, "STARLING_TOKEN", root)
	api, snapshot := as(root), filepath.Join(dir, "snapshot")

	// Until it is begun, nothing closes the way back to the first release.
	refuses(t, "starling audit enable")(cli(t, "audit", "list"))
	refuses(t, "starling audit enable")(cli(t, "audit", "stream", "create", "disk"))
	refuses(t, "less than a day")(cli(t, "audit", "enable", "--max-age", "1h"))
	mustCLI(t, "operator", "snapshot", "save", snapshot)
	if b, err := os.ReadFile(snapshot); err != nil || strings.Contains(string(b), `"version":4`) || strings.Contains(string(b), "audit") {
		t.Errorf("%v: %s", err, b)
	}
	begin := readManualOf(t, "access.md", "Enable the trail")
	begin.run("starling audit enable")
	readManualOf(t, "access.md", "Retention of the trail").run("starling audit enable --max-age 17520h --max-bytes 1GB")

	var hook, logs trailReceiver
	srv := httptest.NewServer(&hook)
	defer srv.Close()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	ok(err)
	defer l.Close()
	go logs.syslog(l)
	home := filepath.Dir(follower.Config)
	names := []string{
		"ca.pem", home + "/ca.pem", "/var/lib/starling", home + "/data", "tls://logs.example:6514", "tcp://" + l.Addr().String(), "https://siem.example", srv.URL,
		"trail.jsonl", dir + "/trail", "now.jsonl", dir + "/now", "received.jsonl", dir + "/received",
	}
	streams := readManualOf(t, "access.md", "Streams")
	streams.run("starling audit stream create disk --kind file")
	streams.run("starling audit stream create logs --kind syslog --url tls://logs.example:6514", names...)
	signing := lastWord(streams.run("starling audit stream create siem --kind webhook --url https://siem.example/starling", names...))
	hook.secret.Store(&signing)

	made := mustCLI(t, "acl", "token", "create", "--role", "deployer", "--name", "ann")
	hers, id := lastWord(made), `"token":"`+strings.Fields(made)[1]
	ann := as(hers)
	for _, targets := range []string{"role == web", "role == db"} {
		c.apply(ann, starling.App{Name: "hello", Deploy: starling.DeploySpec{Targets: targets}})
	}
	_, err = ann.SetSecret(t.Context(), "hello", "KEY", []byte("hush-hush"))
	ok(err)
	testenv.WantError(t, ann.RevokeToken(t.Context(), root), starling.ErrForbidden, "") // with a secret where an ID belongs
	c.recorded(api, id, `"addr":"127.0.0.1"`, `"before":{"deploy":{"targets":"role == web"}`, `"after":{"deploy":{"targets":"role == db"}`)
	c.recorded(api, id, `"refused"`, `"status":403`, `"server":"`+follower.Name)
	read := readManualOf(t, "access.md", "Read the trail")
	c.passes("app.secret_set", func() (string, string, int) { return read.try("starling audit list --app hello --since 24h --json") })
	c.passes("revoke-token", func() (string, string, int) { return read.try("starling audit list --who ann --refused") })

	// A restore to before the trail, and the leader's end while it owes the webhook entries.
	c.passes("role == db", func() (string, string, int) { return string(hook.add("")), "", 0 })
	hook.secret.Store(nil)
	mustCLI(t, "operator", "snapshot", "restore", snapshot)
	c.passes("answered 503", func() (string, string, int) { return begin.try("starling audit status") })
	c.end(leader.Name)
	hook.secret.Store(&signing)
	c.recorded(api, "region.restore", `"addr":"127.0.0.1"`)
	c.recorded(api, id, "role == db")
	c.apply(api, starling.App{Name: "later", Deploy: starling.DeploySpec{Targets: "role == web"}})
	streams.run("starling audit head now.jsonl", names...)
	c.passes("intact", func() (string, string, int) {
		return streams.try("starling audit verify --ca ca.pem /var/lib/starling/audit/disk now.jsonl", names...)
	})
	for _, r := range []*trailReceiver{&hook, &logs} {
		c.passes("intact", func() (string, string, int) {
			ok(os.WriteFile(dir+"/received", r.add(""), 0o600))
			return streams.try("starling audit verify --ca ca.pem --repeats received.jsonl now.jsonl", names...)
		})
	}
	streams.run("starling audit stream delete logs")

	verify := readManualOf(t, "access.md", "Verify the trail")
	verify.run("starling audit verify --ca ca.pem", names...)
	verify.run("starling audit export trail.jsonl", names...)
	t.Log(mustCLI(t, "audit", "list"))
	for _, p := range c.w.Procs {
		c.end(p.Name)
	}
	verify.run("starling audit verify --ca ca.pem trail.jsonl", names...)
	trail, err := os.ReadFile(dir + "/trail")
	for _, secret := range []string{root, hers, signing, "hush-hush"} {
		if strings.Contains(string(trail), secret) || strings.Contains(string(trail), starling.DigestOf([]byte(secret)).Hex()) {
			t.Errorf("the trail has %s, or its hash", secret)
		}
	}
	ok(err, os.WriteFile(dir+"/trail", []byte(strings.Join(slices.Delete(slices.Collect(strings.Lines(string(trail))), 6, 8), "")), 0o600))
	refuses(t, "trail:7: entries 7 to 8 were dropped before this line")(verify.try("starling audit verify --ca ca.pem trail.jsonl", names...))
}

// A region is killed and loses its disk. Another takes over, and has its trail; restored from an older snapshot, it has all again.
func TestAuditAcrossTakeoverAndRestore(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c, dir := asProcesses(t, devcluster.Size{Regions: 2, Servers: 1}), t.TempDir()
	one, two := c.w.Named("r1-server-1"), c.w.Named("r2-server-1")
	at := func(p *devcluster.Proc, args ...string) string {
		t.Helper()
		return mustCLI(t, append(args, "--addr", "http://"+p.HTTP)...)
	}
	at(one, "audit", "enable")
	at(two, "audit", "enable")
	c.apply(c.apis["r1"], starling.App{Name: "early", Deploy: starling.DeploySpec{Targets: "role == web"}})
	c.recorded(c.apis["r1"], `"app":"early"`)
	at(one, "operator", "snapshot", "save", dir+"/snapshot")
	c.apply(c.apis["r1"], starling.App{Name: "late", Deploy: starling.DeploySpec{Targets: "role == web"}})
	c.recorded(c.apis["r2"], `"chain":"r1.`, `"app":"late"`)

	c.kill(one)
	at(two, "region", "takeover", "r1", "--force")
	c.recorded(c.apis["r2"], "region.takeover", `"addr":"127.0.0.1"`, `"follows":[{"chain":"r1.`)
	at(two, "audit", "export", dir+"/two")

	c.w.Forget(one)
	fresh, err := c.w.AddServer("r1", "r1-new-1")
	if err != nil {
		t.Fatal(err)
	}
	c.again(fresh)
	c.serves(fresh)
	at(fresh, "operator", "snapshot", "restore", dir+"/snapshot")
	c.recorded(c.client(fresh), "region.restore", `"follows":[{"chain":"r1.`)
	c.recorded(c.client(fresh), "app.apply", `"app":"late"`)
	at(fresh, "audit", "export", dir+"/one")
	ca := filepath.Join(filepath.Dir(two.Config), "ca.pem")
	at(two, "audit", "verify", "--ca", ca, dir+"/two")
	at(two, "audit", "verify", "--ca", ca, dir+"/one")
	if out := at(two, "audit", "verify", "--ca", ca, dir+"/two", dir+"/one"); strings.Count(out, "intact, and complete") != 3 {
		t.Error(out)
	}
}

// audited begins the trail in both regions, and returns who can read it.
func (c *company) audited() *client.Client {
	near, far := c.at(c.near, c.token), c.at(c.far, c.token)
	for _, api := range []*client.Client{near, far} {
		c.eventually(time.Minute, func() error { _, err := api.EnableAudit(c.t.Context(), starling.AuditRetention{}); return err })
	}
	return far
}

// A person signs in at one region and acts at another.
func TestAuditNamesThePerson(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := planCompany(t)
	c.run(c.near)
	c.run(c.far)
	c.bootstrap()
	far := c.audited()
	ada := `"actor":"person:ada@example.com","person":"ada@example.com","token":"` + c.login("ada", "starling login") + `","addr":"127.0.0.1"`
	refuses(t, "ada@example.com")(cli(t, "app", "list"))
	c.apply(far, starling.App{Name: "shop", Source: starling.SourceSpec{Git: "https://me:hush@git.example/shop.git"}, Build: &starling.BuildSpec{Command: []string{"true"}}})
	c.eventually(time.Minute, func() error {
		_, err := far.ApplyRules(t.Context(), []starling.Rule{{Name: "shop", Groups: []string{"engineers"}, Role: starling.ACLDeployer}}, nil)
		return err
	})
	c.eventually(time.Minute, func() error { _, err := c.at(c.near, c.secret()).Stale().App(t.Context(), "shop"); return err })
	c.submits("ada@example.com")
	mustCLI(t, "logout")
	c.recorded(far, ada, `"action":"open-session"`)
	c.recorded(far, ada, `"status":403`)
	c.recorded(far, `"kind":"rules"`, `"groups":["engineers"]`)
	c.recorded(far, ada, "deployment.submit", `"app":"shop"`, "https://***@git.example")
	c.recorded(far, ada, "/v1/sessions/end", `"changes"`)
}
