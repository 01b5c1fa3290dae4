package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// request returns the status and what arrives of the body within 300 ms of it.
func (c *company) request(method, path, body string, header http.Header) (int, string) {
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://"+c.near.HTTP+path, strings.NewReader(body))
	c.ok(err)
	req.Header = header
	res, err := http.DefaultClient.Do(req)
	c.ok(err)
	defer res.Body.Close()
	if res.Header.Get("Content-Type") == "text/event-stream" {
		defer time.AfterFunc(300*time.Millisecond, cancel).Stop()
	}
	got, err := io.ReadAll(res.Body)
	if ctx.Err() == nil {
		c.ok(err)
	}
	return res.StatusCode, string(got)
}

// readEverything returns the answers of all GET routes by path, with each parameter filled in from d.
func (c *company) readEverything(token string, d *starling.Deployment, machine string) map[string]string {
	header := http.Header{"Authorization": {"Bearer " + token}, "Last-Event-Id": {"0"}}
	_, text := c.request(http.MethodGet, "/openapi.json", "", header)
	var api struct{ Paths map[string]map[string]any }
	c.ok(json.Unmarshal([]byte(text), &api))
	fill := strings.NewReplacer("{app}", d.App, "{id}", d.ID, "{digest}", d.Artifact.String(), "{name}", machine)
	answers := map[string]string{}
	for path, methods := range api.Paths {
		if methods["get"] == nil {
			continue
		}
		if status, body := c.request(http.MethodGet, fill.Replace(path), "", header); status == http.StatusOK {
			answers[path] = body
		}
	}
	return answers
}

func TestManualTeams(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := &company{cluster: planInProcess(t, devcluster.Size{Regions: 1, Servers: 1, Together: true, Workers: 1, Machines: 1})}
	c.near = c.w.Procs[0]
	c.far = c.near
	c.edit(c.near, "acl = false", "acl = true")
	for _, p := range c.w.Procs {
		c.run(p)
	}
	c.use(c.near)
	c.bootstrap()
	root, ctx := c.audited(), t.Context()
	setenv(t, "STARLING_TOKEN", c.token)
	rules := blockOf(t, "access.md", "Several teams", "hcl")
	mustCLI(t, "acl", "rules", "apply", testenv.WriteFile(t, "rules.hcl", rules))
	token := func(name string, flags ...string) string {
		words := strings.Fields(mustCLI(t, append([]string{"acl", "token", "create", "--name", name}, flags...)...))
		return words[len(words)-1]
	}

	const canary = "only-for-payments"
	source := newRepo(t)
	files := release("v1", true)
	files["src/serve"], files["src/"+canary] = "#!/bin/sh\necho $CANARY\nexec sleep 100000\n", ""
	c.apply(root, source.app("payments", func(a *starling.App) {
		a.Labels, a.Deploy.Env, a.Source.Branch = map[string]string{"team": "payments"}, map[string]string{"CANARY": canary}, "main"
		a.Deploy.Strategy.Approval, a.Deploy.Strategy.Approvers = true, &starling.Approvers{Count: 1, ExcludePusher: true, Stop: true}
	}))
	_, err := root.SetSecret(ctx, "payments", "KEY", []byte("hush-hush"))
	c.ok(err)
	approve := func(id, secret string) error {
		c.eventually(2*time.Minute, func() error {
			d, err := root.Deployment(ctx, id)
			if err == nil && d.Phase != starling.PhaseAwaitingApproval {
				err = fmt.Errorf("%s: %s", d.Phase, d.Reason)
			}
			return err
		})
		plan, err := root.DeploymentPlan(ctx, id)
		c.ok(err)
		_, err = c.at(c.near, secret).Approve(ctx, id, plan.ID)
		return err
	}

	// The pusher cannot approve her own commit.
	hook, err := root.CreateWebhook(ctx, starling.NewWebhook{Name: "git", Kind: starling.WebhookGitLab})
	c.ok(err)
	_, answer := c.request(http.MethodPost, hook.Path, fmt.Sprintf(
		`{"object_kind":"push","user_username":"ann","project":{"git_http_url":%q},"ref":"refs/heads/main","after":%q}`, source.dir, source.commit(files),
	), http.Header{"X-Gitlab-Event": {"Push Hook"}, "X-Gitlab-Token": {hook.Secret}})
	id, bob := regexp.MustCompile(`d-\w+`).FindString(answer), token("bob", "--role=approver")
	testenv.WantError(t, approve(id, token("ann", "--role=approver")), starling.ErrForbidden, "pushed the commit")
	c.ok(approve(id, bob))
	d := c.wait(root, &starling.Deployment{ID: id})
	c.everywhere("payments", "v1")

	// Another team sees no variables, output, files or deployments.
	machine, other := c.w.WithRole(starling.RoleMachine)[0].Name, token("shop", "--role=deployer", "--app=shop*", "--machine-tag=team=shop")
	reveals := func(body string) bool {
		return strings.Contains(body, canary) || strings.Contains(body, d.ID) || strings.Contains(body, `"app":"payments"`)
	}
	for secret, allowed := range map[string]bool{other: false, token("viewer", "--role=viewer"): false, token("own", "--role=viewer", "--act=inspect", "--app=payments"): true} {
		var revealing []string
		for path, body := range c.readEverything(secret, d, machine) {
			if reveals(body) {
				revealing = append(revealing, path)
			}
		}
		if allowed && len(revealing) < 10 || !allowed && len(revealing) > 0 {
			t.Errorf("allowed: %t, and the app shows in %v", allowed, revealing)
		}
	}

	// It stays on its own machines, and cannot deploy the private artifact there.
	shop := c.at(c.near, other)
	for targets, allowed := range map[string]bool{"role == web": false, "team != payments": false, "team in (shop, payments)": false, "team == shop": true} {
		_, err := shop.ApplyApp(ctx, starling.App{Name: "shop", Deploy: starling.DeploySpec{Targets: targets}}, nil)
		if (err == nil) != allowed {
			t.Errorf("targets %q: %v", targets, err)
		}
	}
	_, err = shop.Submit(ctx, starling.Submission{App: "shop", Artifact: d.Artifact})
	testenv.WantError(t, err, starling.ErrForbidden, "inspect on app payments")

	mustCLI(t, "run", "payments", "--", "/bin/echo", "--dsn", "db://hush-hush", "--password", "typed")
	c.recorded(root, `"command":"/bin/echo --dsn db://*** --password ***"`)

	stop, err := root.Order(ctx, "payments", starling.OrderStop, starling.OrderOptions{}, "")
	c.ok(err)
	c.ok(approve(stop.ID, bob))
	if end := c.wait(root, stop); end.Phase != starling.PhaseSucceeded {
		t.Errorf("the approved stop ended as %s: %s", end.Phase, end.Reason)
	}
}
