package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/auth/signin/signintest"
)

// shopTeam is the rules and the app of docs/access.md. Rules are applied in r1, the app is at home in r2, and eu is r1.
type shopTeam struct {
	*company
	secrets map[string]string
	app     string // its file
}

func (s *shopTeam) as(name string) *client.Client {
	setenv(s.t, "STARLING_TOKEN", s.secrets[name])
	return s.at(s.near, s.secrets[name])
}

func (s *shopTeam) says(out string, parts ...string) {
	s.t.Helper()
	for _, part := range parts {
		if !strings.Contains(out, part) {
			s.t.Errorf("no %q in:\n%s", part, out)
		}
	}
}

func (s *shopTeam) write(text string) string {
	file := filepath.Join(s.t.TempDir(), "file.hcl")
	s.ok(os.WriteFile(file, []byte(strings.ReplaceAll(text, `eu"`, `r1"`)), 0o600))
	return file
}

// awaiting returns the hash of a deployment's plan once it waits for approval.
func (s *shopTeam) awaiting(id string) string {
	s.t.Helper()
	api := s.at(s.far, s.token)
	s.eventually(2*time.Minute, func() error {
		d, err := api.Deployment(s.t.Context(), id)
		if err == nil && d.Phase != starling.PhaseAwaitingApproval {
			err = fmt.Errorf("%s %s %v", d.Phase, d.Reason, d.WaitsFor)
		}
		return err
	})
	p, err := api.DeploymentPlan(s.t.Context(), id)
	s.ok(err)
	return p.ID.String()
}

func (s *shopTeam) bring(name, version string) (d *starling.Deployment) {
	s.t.Helper()
	api, dir := s.as(name), filepath.Dir(s.write(version))
	s.eventually(time.Minute, func() error { // until caches and machines have joined
		a, err := push(s.t, api, "shop-web", dir, "STARLING_TOKEN="+s.secrets[name])
		if err == nil {
			d, err = api.Submit(s.t.Context(), starling.Submission{App: "shop-web", Artifact: a.Digest, IdempotencyKey: version})
		}
		return err
	})
	return d
}

func (c *company) hasRules(p *devcluster.Proc, revision uint64) {
	c.t.Helper()
	api := c.at(p, c.token)
	c.eventually(time.Minute, func() error {
		set, err := api.Rules(c.t.Context())
		if err == nil && set.Revision != revision {
			err = fmt.Errorf("%s has revision %d", p.Name, set.Revision)
		}
		return err
	})
}

func newShopTeam(t *testing.T) *shopTeam {
	c := &company{cluster: planInProcess(t, devcluster.Size{Regions: 2, Servers: 1, Caches: 1, Machines: 1}), file: filepath.Join(t.TempDir(), "starling", "credentials.json")}
	c.near, c.far = c.w.Named("r1-server-1"), c.w.Named("r2-server-1")
	var err error
	c.provider, err = signintest.NewProvider()
	c.ok(err)
	t.Cleanup(c.provider.Close)
	s := &shopTeam{company: c, secrets: map[string]string{}}
	block := fmt.Sprintf("sign_in {\nissuer = %q\nclient_id = %q\nclient_secret_file = %q\n}\n", c.provider.URL, signintest.SecretClient, s.write(signintest.ClientSecret))
	c.edit(c.near, "acl = false", "acl = true", "server {\n", "server {\n"+block)
	c.edit(c.far, "acl = false", "acl = true")
	c.use(c.near)
	setenv(t, "STARLING_CREDENTIALS", c.file)
	setenv(t, "STARLING_TOKEN", "")
	setenv(t, "BROWSER", "true")
	for _, p := range c.w.Procs {
		c.run(p)
	}
	c.bootstrap()
	s.secrets["root"] = c.token
	for name, groups := range map[string][]string{"ann": {"shop", "release"}, "bob": {"release"}, "cem": {"release"}, "olga": {}} {
		c.provider.Say(name, map[string]any{"email": name + "@example.com", "email_verified": true, "groups": groups})
		c.login(name, "starling login")
		s.secrets[name] = c.secret()
		c.ok(os.Remove(c.file))
	}
	return s
}

func TestManualRights(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := newShopTeam(t)
	auditor := s.audited()
	rules := s.write(blockOf(t, "access.md", "Rules", "hcl"))
	s.app = blockOf(t, "access.md", "Approvals", "hcl")

	m := readManualOf(t, "access.md", "Rules")
	s.as("root")
	s.says(m.run("starling acl rules apply rules.hcl --dry-run", "rules.hcl", rules), "+ shop: group shop", "revision 0")
	s.says(m.run("starling acl rules apply rules.hcl", "rules.hcl", rules), "applied: revision 1")
	s.hasRules(s.far, 1)
	s.as("olga")
	s.says(m.run("starling acl rules apply rules.hcl", "rules.hcl", rules), "nothing was changed")
	s.says(m.run("starling acl rules list"), "approve on shop-* in r1")
	refuses(t, "--allow-empty")(cli(t, "acl", "rules", "apply", s.write("")))
	refuses(t, "would no longer be an operator")(cli(t, "acl", "rules", "apply", s.write(""), "--allow-empty"))
	mustCLI(t, "app", "apply", s.write(s.app), "--addr", "http://"+s.far.HTTP)

	words := strings.Fields(readManualOf(t, "access.md", "Tokens").run("starling acl token create --name ci --role deployer --act deploy --app 'shop-*' --ttl 87600h", "'", ""))
	s.secrets["ci"] = words[len(words)-1]
	refuses(t, "grant.apps")(cli(t, "acl", "token", "create", "--name=x", "--role=deployer", "--app="))
	mustCLI(t, "acl", "token", "create", "--name=plain", "--role=viewer")
	mustCLI(t, "acl", "token", "create", "--name=narrowed", "--role=viewer", "--app=shop-web")
	mustCLI(t, "acl", "token", "create", "--name=traefik", "--role=viewer", "--act=read-routes")
	tokens, err := s.as("olga").Tokens(t.Context())
	s.ok(err)
	for _, k := range tokens {
		want := map[string]time.Duration{"ci": 87600 * time.Hour, "narrowed": starling.DefaultTokenTTL}[k.Name]
		if k.ExpiresAt.IsZero() != (want == 0) || want > 0 && k.ExpiresAt.Sub(k.CreatedAt).Round(time.Hour) != want {
			t.Errorf("token %s ends at %s", k.Name, k.ExpiresAt)
		}
	}
	d := s.bring("ann", "v1")

	m = readManualOf(t, "access.md", "Who has a permission")
	refuses(t, "needs operator")(cli(t, "acl", "check", "deploy", "--token-id", words[1]))
	refuses(t, "someone else")(cli(t, "acl", "check", "approve", "--deployment", s.mirrored(d.ID)))
	s.as("olga")
	s.says(m.run("starling acl check deploy shop-web"), "rule shop gives group shop", "token ci has deploy on shop-*", "olga@example.com may: rule platform")
	refuses(t, "needs approve on app shop-web in r1")(m.try("starling acl check approve shop-web --group shop"))

	s.approve(d)
	s.emergency()
	s.recorded(auditor, `"action":"deployment.approve"`, `"person":"cem@example.com"`)
	s.recorded(auditor, "deployment.emergency", `"person":"olga@example.com"`, `"emergency":"INC-4711"`)

	// Rules from the other region end the rights of a session under way.
	_, err = s.at(s.far, s.token).ApplyRules(t.Context(), nil, nil)
	s.ok(err)
	s.soon(s.near, s.secrets["ann"], starling.ErrForbidden)
}

func (s *shopTeam) mirrored(id string) string {
	s.eventually(time.Minute, func() error {
		_, err := s.at(s.near, s.token).CheckRights(s.t.Context(), starling.RightsQuery{Act: starling.ActRead, Deployment: id})
		return err
	})
	return id
}

func (s *shopTeam) approve(d *starling.Deployment) {
	t, plan := s.t, s.awaiting(d.ID)
	m := readManualOf(t, "access.md", "Approvals")
	approve := func(name string) (string, string, int) {
		s.as(name)
		return m.try("starling approve ID --plan HASH", "ID", d.ID, "HASH", plan)
	}
	counts := func(name, want string) {
		t.Helper()
		out, errs, _ := approve(name)
		s.says(out+errs, want)
	}
	refuses(t, "someone else must approve it, unless the app sets deploy.strategy.approvers { submitter = true }")(approve("ann"))
	refuses(t, "member of group release")(approve("olga"))
	refuses(t, "member of group release")(approve("root"))
	refuses(t, "needs approve")(approve("ci"))
	const one = "approved by person:bob@example.com; 1 more of group release must approve, but not person:ann@example.com"
	counts("bob", one)
	counts("bob", one)
	s.says(m.run("starling why ID", "ID", d.ID), "bob@example.com", "1 more")
	refuses(t, "awaiting_approval")(cli(t, "promote", d.ID, "--all"))
	_, err := s.as("cem").Approve(t.Context(), d.ID, starling.Digest{})
	testenv.WantError(t, err, starling.ErrConflict, "must include the hash")

	s.as("ann")
	refuses(t, "how it is approved")(cli(t, "app", "apply", s.write(strings.Replace(s.app, "= 2", "= 1", 1))))
	mustCLI(t, "app", "apply", s.write(strings.Replace(s.app, "deploy {", "deploy {\nkeep = 5", 1)))
	s.says(mustCLI(t, "why", d.ID), ": 2 of group release")
	refuses(t, "differs from the one that was shown")(approve("cem"))
	plan = s.awaiting(d.ID)
	counts("cem", "1 more")
	counts("bob", "is rolling_out")
	s.succeeds(s.as("ann"), d, 1)
}

func (s *shopTeam) emergency() {
	t := s.t
	var told atomic.Bool
	sink := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if b, err := io.ReadAll(r.Body); err == nil && bytes.Contains(b, []byte("EMERGENCY by person:olga@example.com: INC-4711")) {
			told.Store(true)
		}
	}))
	defer sink.Close()
	s.as("olga")
	mustCLI(t, "notify", "create", "chat", "--kind", "slack", "--url", sink.URL, "--addr", "http://"+s.far.HTTP)
	d := s.bring("ci", "v2")
	s.awaiting(d.ID)
	m := readManualOf(t, "access.md", "An emergency")
	s.as("bob")
	refuses(t, "needs emergency")(m.try("starling approve ID --emergency INC-4711", "ID", d.ID))
	api := s.as("olga")
	refuses(t, "explain the emergency")(cli(t, "approve", d.ID, "--emergency="))
	s.says(m.run("starling approve ID --emergency INC-4711", "ID", d.ID), "EMERGENCY by person:olga")
	s.succeeds(api, d, 1)
	s.says(mustCLI(t, "history", "shop-web"), "INC-4711", "approved by person:cem@example.com and person:bob@example.com")
	s.eventually(time.Minute, func() error {
		if !told.Load() {
			return errors.New("nobody was told of the emergency")
		}
		return nil
	})
	var state bytes.Buffer
	s.ok(s.at(s.far, s.token).SaveSnapshot(t.Context(), &state))
	s.says(state.String(), `"type":"deployment.emergency"`)

	back, err := s.as("ann").Rollback(t.Context(), "shop-web", 0, "")
	s.ok(err)
	s.awaiting(back.ID)
}
