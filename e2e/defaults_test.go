package e2e

import (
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
	"github.com/starlingdeploy/starling/packaging/released"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// observedStart records how each process of an app was started, and then serves.
const observedStart = `#!/bin/sh
beside=false; kill -0 "$(cat OUT/previous)" 2>/dev/null && beside=true
PRELUDE
echo "$(cat version), beside its predecessor: $beside, data limit: $(ulimit -d)" >OUT/started
case $(cat version) in stuck*) exec sleep 900;; esac
echo $$ >OUT/pid; exec ./hello
`

// observedApp is an app file that is never changed, on a machine of its own.
type observedApp struct {
	name, prelude string
	health        starling.Health
	edit          func(*starling.DeploySpec)
	stuck         bool // the observed release never listens
	since         int  // the level of the first release that knows its settings

	machine int
	out     string
}

// The source of truth is each release itself: what it did with an app is what this version must do after the upgrade.
func TestAppsKeepTheirBehaviourAcrossAnUpgrade(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	program := hello(t)
	all := released.All(t)
	released.Sample(t, all, func(t *testing.T, r released.Release) {
		appsKeepTheirBehaviour(t, r, min(starling.Defaults(slices.Index(all, r)+1), starling.Defaults4), program) // higher ones are opt-in
	})
}

func appsKeepTheirBehaviour(t *testing.T, from released.Release, defaults starling.Defaults, program string) {
	byHTTP, byTCP := starling.Health{HTTP: "http://127.0.0.1:$PORT/healthz"}, starling.Health{TCP: "127.0.0.1:$PORT"}
	apps := []*observedApp{
		{name: "plain", health: byHTTP},
		{name: "enters-current", health: byHTTP, prelude: `cd "$STARLING_APP_DIR/current"`},
		{name: "never-listens", health: byTCP, stuck: true},
		{name: "pid-file", health: byHTTP, prelude: `$beside && exit 1`},
		{name: "limited", health: byTCP, since: 4, edit: func(d *starling.DeploySpec) { d.Limits = &starling.Limits{MemoryMB: 900} }},
	}
	// No machine has seen this one before the upgrade, so only the servers' record can decide.
	late := &observedApp{name: "late", health: byTCP, stuck: true, machine: len(apps), out: t.TempDir()}
	c := asProcesses(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Machines: len(apps) + 1}, from.Binary(t))
	api := c.client(c.w.WithRole(starling.RoleServer)[0])
	c.apply(api, late.spec())
	before := map[string]string{}
	for i, a := range apps {
		if a.machine, a.out = i, t.TempDir(); from.Level >= a.since {
			c.apply(api, a.spec())
			a.deploy(c, api, program, "first")
			before[a.name] = a.observe(c, api, program, "a")
		}
	}
	if from.Level == 5 { // the one result that must change: it reported the new release while the previous code ran
		if !strings.HasPrefix(before["enters-current"], "succeeded: first") {
			t.Errorf("df3a4fba: %s", before["enters-current"])
		}
		before["enters-current"] = before["plain"]
	}
	for _, role := range []starling.Role{starling.RoleServer, starling.RoleCache, starling.RoleMachine} {
		c.exchange("", c.w.WithRole(role)...)
	}
	before[late.name] = before["never-listens"]
	late.deploy(c, api, program, "first")
	for _, a := range append(apps, late) {
		want, known := before[a.name]
		if !known {
			continue
		}
		c.apply(api, a.spec())
		if got := a.observe(c, api, program, "b"); got != want {
			t.Errorf("%s:\nbefore the upgrade: %s\nafter it:           %s", a.name, want, got)
		}
	}
	c.use(c.w.WithRole(starling.RoleServer)[0])
	wantPlan := func(app string, d starling.Defaults) {
		t.Helper()
		if out, errs, _ := cli(t, "plan", app, "--artifact", late.push(c, api, program, "planned").String()); !strings.Contains(out, "defaults: "+d.Describe()) {
			t.Errorf("the plan of %s:\n%s%s", app, out, errs)
		}
	}
	wantPlan(late.name, defaults)
	if plan, err := api.Plan(t.Context(), starling.PlanRequest{App: late.name, Spec: new(late.spec())}); err != nil || plan.Defaults != defaults {
		t.Errorf("the plan of the same file: %+v, %v", plan, err)
	}
	if in := levelInUse(t, c.w.WithRole(starling.RoleServer)[0]); in > fmt.Sprint(from.Level) {
		t.Errorf("level %s prevents a downgrade", in)
	}
	overridden := late.spec()
	overridden.Deploy.Defaults = starling.Defaults5
	c.apply(api, overridden)
	wantPlan(late.name, starling.Defaults5)
	if in := levelInUse(t, c.w.WithRole(starling.RoleServer)[0]); in != "7" {
		t.Errorf("with defaults = 5 the level is %s, so an older server could start", in)
	}
	c.apply(api, (&observedApp{name: "new", health: byTCP}).spec())
	wantPlan("new", starling.Defaults4)
}

func (a *observedApp) spec() starling.App {
	check := a.health
	check.Interval, check.HealthyAfter = starling.Duration(200*time.Millisecond), starling.Duration(200*time.Millisecond)
	if a.stuck {
		check.Deadline = starling.Duration(10 * time.Second)
	}
	app := starling.App{Name: a.name, Deploy: starling.DeploySpec{
		Run: []string{"./start"}, Health: &check, Targets: fmt.Sprintf("name == r1-machine-%d", a.machine+1),
	}}
	if a.edit != nil {
		a.edit(&app.Deploy)
	}
	app.SetDefaults()
	return app
}

func (a *observedApp) push(c *cluster, api *client.Client, program, version string) starling.Digest {
	c.t.Helper()
	dir := c.t.TempDir()
	for _, err := range []error{
		os.Link(filepath.Join(program, "hello"), filepath.Join(dir, "hello")),
		os.WriteFile(filepath.Join(dir, "version"), []byte(version), 0o644),
		os.WriteFile(filepath.Join(dir, "start"), []byte(strings.NewReplacer("OUT", a.out, "PRELUDE", a.prelude).Replace(observedStart)), 0o755),
	} {
		if err != nil {
			c.t.Fatal(err)
		}
	}
	record, err := push(c.t, api, a.name, dir)
	if err != nil {
		c.t.Fatal(err)
	}
	return record.Digest
}

func (a *observedApp) deploy(c *cluster, api *client.Client, program, version string) {
	c.t.Helper()
	c.succeeds(api, c.submit(api, starling.Submission{App: a.name, Artifact: a.push(c, api, program, version)}), 1)
}

// observe deploys a release, and describes the result and the last start.
func (a *observedApp) observe(c *cluster, api *client.Client, program, suffix string) string {
	c.t.Helper()
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(a.out, name))
		if err != nil {
			c.t.Fatal(err)
		}
		return strings.TrimSpace(string(text))
	}
	version, pid := "next-"+suffix, read("pid")
	if err := os.WriteFile(filepath.Join(a.out, "previous"), []byte(pid), 0o644); err != nil {
		c.t.Fatal(err)
	}
	if a.stuck {
		version = "stuck-" + suffix
	}
	d := c.wait(api, c.submit(api, starling.Submission{App: a.name, Artifact: a.push(c, api, program, version)}))
	return fmt.Sprintf("%s: %s, the same process serves: %t", d.Phase, strings.Replace(read("started"), version, "this release", 1), read("pid") == pid)
}
