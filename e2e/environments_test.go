package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/config/appfile"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// familyRig is one family in a world that it shares. All is asked of r1.
type familyRig struct {
	*cluster
	api           *client.Client
	repo          *repo
	name, at, dir string
}

func newFamilyRig(t *testing.T, c *cluster, name string) *familyRig {
	return &familyRig{&cluster{t: t, w: c.w, apis: c.apis}, c.apis["r1"], newRepo(t), name, "--addr=http://" + c.w.Named("r1-server-1").HTTP, t.TempDir()}
}

func (f *familyRig) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *familyRig) write(name, text string) string {
	file := filepath.Join(f.dir, name)
	f.must(os.WriteFile(file, []byte(text), 0o600))
	return file
}

// says runs a command, and expects an exit code and words in what it prints.
func (f *familyRig) says(line string, code int, words ...string) string {
	f.t.Helper()
	out, errs, got := cli(f.t, append(strings.Fields(line), f.at)...)
	for _, w := range append(words, "") {
		if got != code || !strings.Contains(out+errs, w) {
			f.t.Fatalf("%s: exit %d, want %d and %q:\n%s%s", line, got, code, w, out, errs)
		}
	}
	return strings.TrimSpace(out)
}

// shows waits until the list of environments says something.
func (f *familyRig) shows(words string) {
	f.t.Helper()
	f.eventually(time.Minute, func() error {
		if out := strings.Join(strings.Fields(f.says("app environments "+f.name, 0)), " "); !strings.Contains(out, words) {
			return fmt.Errorf("no %q in: %s", words, out)
		}
		return nil
	})
}

// reaches waits for a deployment to be in a phase.
func (f *familyRig) reaches(id string, phase starling.Phase) (d *starling.Deployment) {
	f.t.Helper()
	f.eventually(2*time.Minute, func() (err error) {
		if d, err = f.api.Deployment(f.t.Context(), strings.TrimSpace(id)); err == nil && d.Phase != phase {
			if err = fmt.Errorf("%s is %s: %s %v", d.ID, d.Phase, d.Reason, d.WaitsFor); d.Phase.Terminal() {
				f.t.Fatal(err)
			}
		}
		return err
	})
	return d
}

func (f *familyRig) approved(id string) *starling.Deployment {
	f.t.Helper()
	_, err := f.api.Approve(f.t.Context(), f.reaches(id, starling.PhaseAwaitingApproval).ID, starling.Digest{})
	f.must(err)
	return f.reaches(id, starling.PhaseSucceeded)
}

// commit makes a release that notes each start in a file, and is sick while another file exists.
func (f *familyRig) commit(version string) string {
	return f.repo.commit(map[string]string{
		"build.sh":    "#!/bin/sh\ncp -R src out\n",
		"src/serve":   "#!/bin/sh\necho $(cat version) $CURRENCY $LOG $DATABASE_URL $STARLING_REGION >>" + f.dir + "/$STARLING_APP\nexec sleep 100000\n",
		"src/check":   "#!/bin/sh\ngrep -q " + version + " " + f.dir + "/$STARLING_APP && ! test -e " + f.dir + "/sick\n",
		"src/version": version,
	})
}

func (f *familyRig) started(app, want string) {
	f.t.Helper()
	if b, err := os.ReadFile(filepath.Join(f.dir, app)); string(b) != want {
		f.t.Errorf("starts of %s: %q, want %q: %v", app, b, want, err)
	}
}

// documented returns the file with environments of docs/deploy.md, with staging in r1 and production in r2.
func (f *familyRig) documented() string {
	text := blockOf(f.t, "deploy.md", "Environments", "hcl")
	return strings.NewReplacer(`"shop"`, `"`+f.name+`"`, "https://git.example/shop.git", f.repo.dir, "stage == staging", "region == r1", "stage == production", "region == r2",
		`{ exec = ["./check"] }`, "{\nexec = [\"./check\"]\ninterval = \"50ms\"\nhealthy_after = \"100ms\"\ntimeout = \"20s\"\n}").Replace(text)
}

func (f *familyRig) push(sha string) []starling.PushDeployment {
	hook, err := f.api.CreateWebhook(f.t.Context(), starling.NewWebhook{Name: f.name, Kind: starling.WebhookGitLab})
	f.must(err)
	body := fmt.Appendf(nil, `{"object_kind":"push","project":{"git_http_url":%q,"default_branch":"main"},"ref":"refs/heads/main","after":%q}`, f.repo.dir, sha)
	req, err := http.NewRequestWithContext(f.t.Context(), http.MethodPost, strings.TrimPrefix(f.at, "--addr=")+hook.Path, bytes.NewReader(body))
	f.must(err)
	req.Header = http.Header{"X-Gitlab-Event": {"Push Hook"}, "X-Gitlab-Token": {hook.Secret}}
	res, err := http.DefaultClient.Do(req)
	f.must(err)
	defer res.Body.Close()
	var out starling.PushOutcome
	f.must(json.NewDecoder(res.Body).Decode(&out))
	return out.Deployments
}

func TestEnvironments(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := inProcess(t, devcluster.Size{Regions: 2, Servers: 1, Together: true, Workers: 1, Machines: 2})
	var wg sync.WaitGroup
	for name, story := range map[string]func(*familyRig){"shop": promotedAsDocumented, "blog": gainsEnvironments, "wiki": promotesOnlyWhatIsProven} {
		wg.Go(func() { t.Run(name, func(t *testing.T) { story(newFamilyRig(t, c, name)) }) })
	}
	wg.Wait()
}

// The homes are in two regions.
func promotedAsDocumented(f *familyRig) {
	t, ctx := f.t, f.t.Context()
	text := strings.Replace(f.documented(), "promote_from", "home = \"r2\"\npromote_from", 1)
	m, v1 := readManualOf(t, "deploy.md", "From staging to production"), f.commit("v1")
	with := []string{
		"shop.hcl", f.write("shop.hcl", text) + " " + f.at, "shop", "shop " + f.at, "COMMIT", v1, "staging production", "staging production --detach --idempotency-key=first",
		"staging.url", f.write("s", "db-test"), "production.url", f.write("p", "db-live"), "--current", "--current --detach",
	}
	m.run("starling app apply shop.hcl", with...)
	m.run("starling secret set shop DATABASE_URL --env staging --file staging.url", with...)
	f.shows("shop-production")
	m.run("starling secret set shop DATABASE_URL --env production --file production.url", with...)
	m.run("starling deploy shop --env staging --sha COMMIT", with...)
	m.run("starling app environments shop", with...)
	if out, errs, code := m.try("starling plan shop --env production --from staging", with...); code != exitChange || !strings.Contains(out, "proven in staging as release 1") {
		t.Errorf("plan: exit %d: %s%s", code, out, errs)
	}
	first := f.approved(m.run("starling promote shop staging production", with...))
	f.started("shop-staging", "v1 EUR debug db-test r1\n")
	f.started("shop-production", "v1 EUR info db-live r2\n")
	f.shows("same as staging")
	f.says("history shop --env production", 0, "proven in staging")
	f.says("promote shop production staging", exitUsage, "production does not come before staging")

	// Another commit gives the same artifact, of which r2 has only the first statement.
	f.repo.commit(map[string]string{"README": "one"})
	readme := f.repo.commit(map[string]string{"README": "two"})
	pushed := f.push(readme)
	if len(pushed) != 1 || pushed[0].App != "shop-staging" {
		t.Fatalf("the push deploys %+v", pushed)
	}
	built := f.reaches(pushed[0].ID, starling.PhaseSucceeded)
	f.shows("2 commits behind staging")
	f.says("promote shop staging production --detach --idempotency-key=first", 0, first.ID)
	f.says("promote shop staging production --idempotency-key=first --sha "+readme, exitUsage, "already uses this key")
	f.says("promote shop staging production --sha "+v1, exitFailed, "a different release than expected")
	f.says("deploy shop --env production --sha "+readme, exitFailed, "only accepts promotions", "starling promote shop staging production")
	f.says("deploy shop --env production --ref main", exitFailed, "only accepts promotions")
	carries := func(d *starling.Deployment) {
		t.Helper()
		p, err := f.api.Provenance(ctx, d.ID)
		f.must(err)
		if d.Home != "r2" || d.Artifact != built.Artifact || d.Artifact != first.Artifact || d.SHA != readme || d.Attempt != 0 || d.Promotion.Deployment != built.ID || p.Attestation.Deployment != built.ID {
			t.Errorf("%+v\n%+v", d, p.Attestation)
		}
	}
	carries(f.approved(f.says("promote shop staging production --detach --sha "+readme, 0)))

	// New settings come without a build.
	m = readManualOf(t, "deploy.md", "Changing the file")
	file := f.write("shop.hcl", strings.Replace(text, "EUR", "CHF", 1))
	if out, errs, code := m.try("starling plan shop --file shop.hcl", with...); code != exitChange || strings.Count(out, `"EUR" → "CHF"`) != 2 {
		t.Errorf("plan: exit %d: %s%s", code, out, errs)
	}
	m.run("starling app apply shop.hcl --env staging", with...)
	f.says("app show shop --env production", 0, "EUR")
	f.says("app apply "+file, 0)
	carries(f.approved(m.run("starling deploy shop --env production --current", with...)))

	// What waits for approval when staging goes back says so; production then is ahead, and keeps its artifact.
	v2 := f.deploy(f.api, "shop-staging", f.commit("v2"), starling.PhaseSucceeded)
	f.says("deploy shop --env production --artifact "+v2.Artifact.String(), exitFailed, "only accepts promotions")
	id := f.says("promote shop staging production --detach", 0)
	f.says("rollback shop --env staging", 0)
	f.says("promote shop staging production --sha "+v2.SHA, exitFailed, "a different release than expected")
	f.eventually(time.Minute, func() error {
		p, err := f.api.DeploymentPlan(ctx, id)
		if err == nil && !strings.Contains(fmt.Sprint(p.Warnings), "staging was rolled back") {
			err = fmt.Errorf("warnings: %v", p.Warnings)
		}
		return err
	})
	f.approved(id)
	f.shows("1 commit ahead of staging")
	f.says("artifact delete --force "+v2.Artifact.String(), exitFailed, "shop-production")
	carries(f.reaches(f.says("rollback shop --env production --detach", 0), starling.PhaseSucceeded))
}

func gainsEnvironments(f *familyRig) {
	text := strings.NewReplacer(`secrets = ["DATABASE_URL"]`, `targets = "region == r2"`, "approval = true", "").Replace(f.documented())
	plain, _, _ := strings.Cut(text, `environment "staging"`)
	kept := strings.Replace(text, "promote_from", "keep_name = true\npromote_from", 1)
	apply := func(text string, code int, words ...string) {
		f.t.Helper()
		f.says("app apply "+f.write("blog.hcl", text), code, words...)
	}
	apply(plain+"}", 0)
	f.deploy(f.api, "blog", f.commit("v1"), starling.PhaseSucceeded)
	apply(text, exitFailed, "app blog exists", "keep_name = true")
	apply(strings.Replace(kept, "keep_name", "home = \"r2\"\nkeep_name", 1), exitFailed, "nothing was applied")
	apply(strings.Replace(kept, `environment "staging" {`, "environment \"staging\" {\nhome = \"r9\"", 1), exitUsage, "no region")
	_, err := f.api.Stale().App(f.t.Context(), "blog-staging")
	testenv.WantError(f.t, err, starling.ErrNotFound, "")
	apply(kept, 0, "app blog-staging", "app blog:")
	f.deploy(f.api, "blog-staging", f.commit("v2"), starling.PhaseSucceeded)
	f.started("blog", "v1 EUR info r2\n")
	f.says("promote blog staging production", 0)
	f.started("blog", "v1 EUR info r2\nv2 EUR info r2\n")
	f.says("status --all --app blog --env staging", 0, "blog-staging")
	f.says("promote blog staging prod", exitFailed, "blog has staging, production")
	if out := mustCLI(f.t, "__complete", "promote", f.at, "blog", ""); !strings.HasPrefix(out, "production\nstaging\n:") {
		f.t.Errorf("completes %q", out)
	}

	apply(text, exitFailed, "omits app blog,")
	_, err = f.api.ApplyApp(f.t.Context(), starling.App{Name: "blog-production", Environment: &starling.Environment{Family: "blog", Name: "production", Order: 2}}, nil)
	testenv.WantError(f.t, err, starling.ErrConflict, "already exists as app blog")
	_, err = f.api.ApplyApp(f.t.Context(), starling.App{Name: "blog-staging", Environment: &starling.Environment{Family: "blog-staging", Name: "eu", Order: 1}}, nil)
	testenv.WantError(f.t, err, starling.ErrConflict, "is environment staging of blog")
	apply(plain+"}", exitFailed, "starling app delete blog-staging")
	f.says("app delete blog --env staging", 0)
	apply(plain+"}", 0)
	f.started("blog", "v1 EUR info r2\nv2 EUR info r2\n")
}

func promotesOnlyWhatIsProven(f *familyRig) {
	text := strings.NewReplacer(`secrets = ["DATABASE_URL"]`, "strategy {\napproval = true\nauto_revert = false\n}", "provenance {}", `provenance { signers = ["r2/*"] }`).Replace(f.documented())
	f.says("app apply "+f.write("wiki.hcl", text), 0)
	refused := func(why string) {
		f.t.Helper()
		f.says("promote wiki staging production --detach", exitFailed, why)
	}
	refused("no deployment has succeeded")
	f.approved(f.says("deploy wiki --env staging --detach --sha "+f.commit("v1"), 0))
	refused("it was signed by r1/")
	sick := f.write("sick", "")
	f.says("rollback wiki", exitUsage, "wiki has environments: staging, production", "--env staging")
	f.shows("no: it is unhealthy")
	refused("it is unhealthy on 1 of 1")

	id := f.reaches(f.says("deploy wiki --env staging --detach --sha "+f.commit("v2"), 0), starling.PhaseAwaitingApproval).ID
	refused(id + " is in progress")
	_, err := f.api.Approve(f.t.Context(), id, starling.Digest{})
	f.must(err)
	f.reaches(id, starling.PhaseRollingOut)
	f.says("abort "+id, 0)
	refused(id + " failed and was not rolled back")
	back := f.says("rollback wiki --env staging --detach", 0)
	refused(back + " is rolling it back")
	f.says("cancel "+back, 0)
	f.must(os.Remove(sick))
	f.says("app stop wiki --env staging", 0)
	refused("it is stopped")
}

// Who may change only staging applies the whole file, as long as that leaves production as it is.
func TestEnvironmentsOfOthersArePassedOver(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := &company{cluster: planInProcess(t, devcluster.Size{Regions: 1, Servers: 1})}
	server, ctx := c.w.Procs[0], t.Context()
	c.edit(server, "acl = false", "acl = true")
	c.run(server)
	var root *starling.IssuedToken
	c.eventually(time.Minute, func() (err error) {
		root, err = c.client(server).BootstrapToken(ctx)
		return err
	})
	api := c.at(server, root.Secret)
	const file = "app \"shop\" {\nenvironment \"staging\" {}\nenvironment \"production\" {}\n}"
	apps, err := appfile.Parse("f", []byte(file))
	c.ok(err)
	c.apply(api, apps[1])
	tester, err := api.CreateToken(ctx, starling.NewToken{Name: "tester", Role: starling.ACLDeployer, Grant: &starling.Grant{Apps: []string{"shop-staging"}}})
	c.ok(err)
	c.use(server)
	setenv(t, "STARLING_TOKEN", tester.Secret)
	if out, err := withInput(t, file, "app", "apply", "-"); err != nil || !strings.Contains(out, "app shop-production: unchanged (you do not have permission") {
		t.Errorf("%v: %s", err, out)
	}
	_, err = api.App(ctx, "shop-staging")
	c.ok(err)
	apps[1].Deploy.Keep++
	testenv.WantError(t, c.at(server, tester.Secret).CheckApp(ctx, apps[1]), starling.ErrForbidden, "needs change-spec")
	changed := strings.Replace(file, `"production" {}`, "\"production\" {\ndeploy { keep = 9 }\n}", 1)
	if out, err := withInput(t, changed, "app", "apply", "-"); err == nil || !strings.Contains(out, "nothing was applied") || !strings.Contains(out, "needs change-spec") {
		t.Errorf("%v: %s", err, out)
	}
}
