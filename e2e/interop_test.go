package e2e

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	standard "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func savedByPowerShell(t *testing.T, name, text string) string {
	t.Helper()
	if err := os.WriteFile(name, testenv.AsPowerShellWrites(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestSavedAgentFile(t *testing.T) {
	t.Parallel()
	name := savedByPowerShell(t, filepath.Join(t.TempDir(), "a"), "rack = 01\nmachine {\nenabled = true\nenv = { V = 1.10 }\ntags = { a = 1, a = 2 }\n}\n")
	cfg, err := node.Load([]string{name})
	if err != nil || cfg.Rack != "1" || cfg.Machine.Env["V"] != "1.10" || cfg.Machine.Tags["a"] != "2" {
		t.Fatalf("%+v, %v", cfg, err)
	}
	if errs := fmt.Sprint(cfg.Warnings()); !strings.Contains(errs, "a:1,8: rack is read as a number") || !strings.Contains(errs, `a:5,17: key "a" is given twice`) {
		t.Error(errs)
	}
}

// outsider speaks to a server as programs of others do.
type outsider struct {
	*testing.T
	addr string
}

func (o outsider) cli(args ...string) string { return mustCLI(o.T, append(args, "--addr", o.addr)...) }

func (o outsider) post(path string, body []byte, status int, want string, header ...string) {
	o.Helper()
	req, err := http.NewRequestWithContext(o.Context(), http.MethodPost, o.addr+path, strings.NewReader(string(body)))
	if err != nil {
		o.Error(err)
		return
	}
	req.Close = true
	req.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		o.Error(err)
		return
	}
	defer res.Body.Close()
	if answer, err := io.ReadAll(res.Body); err != nil || res.StatusCode/100 != status/100 || !strings.Contains(string(answer), want) {
		o.Errorf("%s %.60q: %s %s, %v; want %s", path, body, res.Status, answer, err, want)
	}
}

// library returns that of Standard Webhooks, with the secret that a command has printed.
func (o outsider) library(printed string) *standard.Webhook {
	return o.made(standard.NewWebhook(o.secret(printed)))
}

func (o outsider) secret(printed string) string {
	secret := regexp.MustCompile(`whsec_\S+`).FindString(printed)
	if secret == "" {
		o.Fatalf("no secret in %s", printed)
	}
	return secret
}

func (o outsider) made(lib *standard.Webhook, err error) *standard.Webhook {
	if err != nil {
		o.Fatal(err)
	}
	return lib
}

// What Windows has saved, git hosts send and the library of Standard Webhooks signs, against one cluster.
func TestAsOthersSaveAndSend(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := inProcess(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Workers: 1, Machines: 1})
	api, o := c.apis["r1"], outsider{t, "http://" + c.w.WithRole(starling.RoleServer)[0].HTTP}
	r := newRepo(t)
	sha := r.commit(release("v1", true))
	for _, branch := range []string{"b0", "b39"} {
		r.git("branch", branch)
		o.cli("app", "apply", savedByPowerShell(t, filepath.Join(t.TempDir(), "app.txt"), fmt.Sprintf(
			"app %[1]q {\nsource {\ngit = %[2]q\nbranch = \"refs/heads/%[1]s\"\n}\nbuild {\ncommand = [\"sh\", \"-c\", \"test $V = 1.10\"]\noutput = \"src\"\nenv = { V = 1.10 }\n}\n}\n", branch, r.dir)))
	}
	o.filesOfAgent(c.w.WithRole(starling.RoleServer)[0].Config)
	o.pushOfBranches(api, r.dir, sha)
	o.cli("deploy", "b0", "--sha", strings.ToUpper(sha)+"\r\n")

	o.post("/v1/deployments", testenv.AsPowerShellWrites(`{"app": "b0", "ref": "`+strings.ToUpper(sha)+`\n"}`), 200, `"sha":"`+sha)
	o.post("/v1/apps/b0/plan", []byte("\uFEFF"+`{"sha": "`+strings.ToUpper(sha)+`"}`), 200, `"sha":"`+sha)
	for body, want := range map[string]string{
		`{"name": "a", "name": "b"}`:                         "is given twice",
		"{\"name\": \"gr\xfcn\"}":                            "line 1, column 13: is not UTF-8",
		strings.Repeat("[", 10_000):                          "is nested more than 32",
		`{"name": "a", "source": {"git": "` + o.addr + `"}}`: "workers do not fetch over http://",
	} {
		o.post("/v1/apps", []byte(body), 400, want)
	}
	if _, errs, code := cli(t, "secret", "set", "b0", "KEY", "--addr", o.addr, "--file", savedByPowerShell(t, filepath.Join(t.TempDir(), "key"), "a value")); code != 0 || !strings.Contains(errs, "byte-order mark") {
		t.Errorf("secret set: exit %d: %s", code, errs)
	}
	o.pushesByLibrary(api, r.dir, sha)
	o.sinkByLibrary()
}

// filesOfAgent saves an agent's file anew, and all that it names.
func (o outsider) filesOfAgent(file string) {
	read := func(name string) string {
		if !filepath.IsAbs(name) {
			name = filepath.Join(filepath.Dir(file), name)
		}
		b, err := os.ReadFile(name)
		if err != nil {
			o.Fatal(err)
		}
		return string(b)
	}
	dir, text := o.TempDir(), read(file)
	named := regexp.MustCompile(`"([^"]+\.(?:pem|key))"`).FindAllStringSubmatch(text, -1)
	if len(named) < 3 {
		o.Fatalf("no certificates in %s", text)
	}
	for i, m := range named {
		text = strings.ReplaceAll(text, m[0], `"`+savedByPowerShell(o.T, filepath.Join(dir, fmt.Sprint(i)), read(m[1]))+`"`)
	}
	text = "rack = 01\n" + regexp.MustCompile(`(?m)^rack .*`).ReplaceAllString(text, "")
	if _, errs, code := cli(o.T, "agent", "validate", savedByPowerShell(o.T, filepath.Join(dir, "agent"), text)); code != 0 || !strings.Contains(errs, "agent:1,8: rack is read as a number") {
		o.Errorf("exit %d: %s", code, errs)
	}
}

// pushOfBranches sends what GitLab does for one push: a request for each branch, which may all have one UUID.
func (o outsider) pushOfBranches(api *client.Client, repo, sha string) {
	hook, err := api.CreateWebhook(o.Context(), starling.NewWebhook{Name: "lab", Kind: starling.WebhookGitLab})
	if err != nil {
		o.Fatal(err)
	}
	var all sync.WaitGroup
	for i := range 40 {
		all.Go(func() {
			want := cmp.Or(map[int]string{0: `"app":"b0"`, 39: `"app":"b39"`}[i], "no app of region")
			o.post(hook.Path, fmt.Appendf(nil, `{"ref": "refs/heads/b%d", "after": %q, "project": {"git_http_url": %q}}`, i, sha, repo), 200, want,
				"X-Gitlab-Event", "Push Hook", "X-Gitlab-Token", hook.Secret, "X-Gitlab-Event-UUID", "one")
		})
	}
	all.Wait()
}

func (o outsider) pushesByLibrary(api *client.Client, repo, sha string) {
	push := func(hook string, lib *standard.Webhook, status int, want string) {
		o.Helper()
		id, now, body := rand.Text(), time.Now(), fmt.Appendf(nil, "\uFEFF"+`{"repository": %q, "ref": "refs/heads/b0", "sha": "%s\n"}`, repo, strings.ToUpper(sha))
		signature, err := lib.Sign(id, now, body)
		if err != nil {
			o.Fatal(err)
		}
		o.post("/v1/hooks/"+hook, body, status, want, "webhook-id", id, "webhook-timestamp", fmt.Sprint(now.Unix()), "webhook-signature", signature)
	}
	old := strings.Repeat("ab27", 13) // of the form that the first release made
	if _, err := api.CreateWebhook(o.Context(), starling.NewWebhook{Name: "old", Kind: starling.WebhookGeneric, Secret: old}); err != nil {
		o.Fatal(err)
	}
	for hook, secret := range map[string]string{"old": old, "new": o.secret(o.cli("webhook", "create", "new", "--kind", "generic"))} {
		push(hook, o.made(standard.NewWebhook(secret)), 200, `"created":true`)
		push(hook, o.made(standard.NewWebhookRaw([]byte(secret))), 200, `"created":true`) // as openssl -hmac
	}
	rotated := o.library(o.cli("webhook", "rotate", "old"))
	push("old", rotated, 200, `"created":true`)
	push("new", rotated, 403, "Webhook-Signature")
}

func (o outsider) sinkByLibrary() {
	var lib atomic.Pointer[standard.Webhook]
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err := cmp.Or(err, lib.Load().Verify(body, r.Header)); err != nil {
			http.Error(w, err.Error(), http.StatusUnauthorized)
		}
	}))
	defer receiver.Close()
	lib.Store(o.library(o.cli("notify", "create", "ops", "--url", receiver.URL, "--on", "paused")))
	o.cli("notify", "test", "ops")
	next := o.library(o.cli("notify", "rotate", "ops"))
	o.cli("notify", "test", "ops") // during the overlap, with either
	lib.Store(next)
	o.cli("notify", "test", "ops")
}
