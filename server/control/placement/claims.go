package placement

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/goaldiff"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/artifactset"
	"github.com/starlingdeploy/starling/server/control/neighbours"
)

const maxKeptReleases = 5 // of each app, held by the caches

// claim is one reason to hold an artifact.
type claim struct {
	artifact starling.Digest
	origin   string // region that held it first; "": unknown
	priority int
	deadline time.Time       // of the deployment; zero: none
	base     starling.Digest // the release that it follows; zero: none
	build    string          // deployment that built it
	neededBy string          // deployment under way
	fetchers string          // regions that fetch it for neededBy, joined by spaces to keep claims comparable
}

// Claims is why the region's caches hold what they hold: deployments under way or queued,
// goals in force, the releases before them, and those kept for rollback. What goals and
// releases claim is looked at again only for apps in which it has changed: a region may
// have thousands, and a look is taken at every change of the state.
type Claims struct {
	edition  raftfsm.Edition
	apps     map[string][]claim
	goals    goaldiff.Tracker
	releases raftfsm.ReleaseTracker
	owners   map[starling.Digest][]string // the apps that claim an artifact, sorted
	vague    map[string]bool              // apps with an artifact whose origin is not known yet
	active   map[starling.Digest][]claim
	changed  artifactset.Changes

	appsEdition raftfsm.Edition
	builds      map[string]*starling.App // that have kept builds
}

// appClaims is what one app's goal and releases claim.
type appClaims struct {
	vague bool
	all   []claim
}

// Take brings the claims up to date. goals are those of v.
func (c *Claims) Take(v raftfsm.View, goals []*starling.Goal) {
	if c.apps == nil {
		c.apps, c.owners, c.vague = map[string][]claim{}, map[starling.Digest][]string{}, map[string]bool{}
	}
	if e := v.Edition(); e != c.edition {
		c.takeGoals(v, goals, e)
		c.edition = e
	}
	if e := v.AppsEdition(); e != c.appsEdition {
		c.takeBuilds(v)
		c.appsEdition = e
	}
	active := map[starling.Digest][]claim{}
	for _, x := range activeClaims(v) {
		active[x.artifact] = append(active[x.artifact], x)
	}
	for _, claims := range []map[starling.Digest][]claim{active, c.active} {
		for artifact := range claims {
			if !slices.Equal(active[artifact], c.active[artifact]) {
				c.changed.Add(artifact)
			}
		}
	}
	c.active = active
}

// takeGoals examines the apps whose goal or releases have changed.
func (c *Claims) takeGoals(v raftfsm.View, goals []*starling.Goal, e raftfsm.Edition) {
	changed, removed := c.goals.Next(goals)
	due := slices.AppendSeq(removed, maps.Keys(c.vague))
	if !e.SameDiscards(c.edition) { // artifacts may be gone
		changed = goals
	}
	for _, g := range changed {
		due = append(due, g.App)
	}
	if !e.SameReleases(c.edition) {
		due = append(due, c.releases.ChangedApps(v)...)
	}
	slices.Sort(due)
	for _, app := range slices.Compact(due) {
		var now appClaims
		if g, ok := v.Goal(app); ok {
			now = claimsOf(v, g)
		}
		c.set(app, now)
	}
}

// set replaces an app's claims.
func (c *Claims) set(app string, now appClaims) {
	if delete(c.vague, app); now.vague {
		c.vague[app] = true
	}
	if slices.Equal(c.apps[app], now.all) {
		return
	}
	for _, x := range c.apps[app] {
		c.changed.Add(x.artifact)
		if c.owners[x.artifact] = slices.DeleteFunc(c.owners[x.artifact], func(name string) bool { return name == app }); len(c.owners[x.artifact]) == 0 {
			delete(c.owners, x.artifact)
		}
	}
	for _, x := range now.all {
		c.changed.Add(x.artifact)
		if at, found := slices.BinarySearch(c.owners[x.artifact], app); !found {
			c.owners[x.artifact] = slices.Insert(c.owners[x.artifact], at, app)
		}
	}
	if c.apps[app] = now.all; len(now.all) == 0 {
		delete(c.apps, app)
	}
}

// claimsOf lists what a goal and the releases of its app claim.
func claimsOf(v raftfsm.View, g *starling.Goal) (a appClaims) {
	newest, _ := v.Release(g.App)
	self, releases := v.Region(), v.Releases(g.App)
	keeps := KeepsReleases(g, releases, self)
	var fallback starling.Digest // what this region runs again if the goal is reverted
	if newest != nil && newest.Deploy.Targets != starling.StoppedTargets && !newest.Deploy.ExcludesRegion(self) {
		fallback = newest.Artifact
	}
	add := func(x claim, origin string) {
		if x.artifact.IsZero() {
			return
		}
		if x.origin = cmp.Or(origin, originOf(v, x.artifact)); x.origin == "" {
			a.vague = true
		}
		if keeps || x.origin == self || x.artifact == fallback {
			a.all = append(a.all, x)
		}
	}
	add(claim{artifact: g.Artifact, priority: wantGoal, base: g.Previous}, g.Origin)
	add(claim{artifact: g.Previous, priority: wantPrevious}, "")
	kept := map[starling.Digest]bool{}
	for _, r := range releases {
		if len(kept) >= max(maxKeptReleases, g.Deploy.Keep) && r.Generation != newest.LastProven {
			continue
		}
		kept[r.Artifact] = true
		add(claim{artifact: r.Artifact, priority: wantKept}, r.Origin)
	}
	return a
}

// activeClaims lists what deployments of any region claim that have not ended.
func activeClaims(v raftfsm.View) []claim {
	var out []claim
	for _, d := range UnderWay(v) {
		if d.Artifact.IsZero() {
			continue
		}
		x := claim{artifact: d.Artifact, origin: originOf(v, d.Artifact), priority: WantUnderWay + d.Priority, deadline: d.Deadline, neededBy: d.ID}
		if x.origin != v.Region() && !needsArtifact(d, v.Region()) { // the origin may have the only copy
			continue
		}
		if d.IsBuild() {
			x.priority = wantBuild
		}
		x.fetchers = strings.Join(Fetchers(d), " ")
		if g, ok := v.Goal(d.App); ok {
			x.base = g.Artifact
		}
		if d.Lease != 0 {
			x.build = d.ID
		}
		out = append(out, x)
	}
	return out
}

func originOf(v raftfsm.View, d starling.Digest) string {
	if a, ok := v.Artifact(d); ok {
		return a.Region
	}
	return ""
}

// artifacts returns all that are claimed, in any order, and some twice.
func (c *Claims) artifacts() []starling.Digest {
	return slices.AppendSeq(slices.Collect(maps.Keys(c.owners)), maps.Keys(c.active))
}

// want merges an artifact's claims: the highest priority with its nearest deadline, and whatever else the first of them knows.
// It returns false if there is none.
func (c *Claims) want(artifact starling.Digest, dirs *neighbours.Directories, self string) (rpc.Want, bool) {
	claims := slices.Clone(c.active[artifact])
	for _, app := range c.owners[artifact] {
		claims = append(claims, c.apps[app]...)
	}
	if claims = slices.DeleteFunc(claims, func(x claim) bool { return x.artifact != artifact }); len(claims) == 0 {
		dirs.DropSources(artifact)
		return rpc.Want{}, false
	}
	n := claim{artifact: artifact}
	for i, x := range claims {
		if i == 0 || x.priority > n.priority || x.priority == n.priority && sooner(x.deadline, n.deadline) {
			n.priority, n.deadline = x.priority, x.deadline
		}
		n.neededBy, n.origin, n.build = cmp.Or(x.neededBy, n.neededBy), cmp.Or(n.origin, x.origin), cmp.Or(n.build, x.build)
		if x.fetchers != "" {
			n.fetchers += " " + x.fetchers
		}
		if n.base.IsZero() && x.base != artifact {
			n.base = x.base
		}
	}
	return rpc.Want{
		Artifact: artifact, Sources: dirs.StableSources(artifact, n.origin, n.fetchers, self),
		Priority: n.priority, Deadline: n.deadline, Base: n.base, Build: n.build, Deployment: n.neededBy,
	}, true
}

// sooner reports whether deadline a comes before b; none is the latest.
func sooner(a, b time.Time) bool {
	return !a.IsZero() && (b.IsZero() || a.Before(b))
}

// takeBuilds updates the claims of the apps whose kept builds may have changed.
func (c *Claims) takeBuilds(v raftfsm.View) {
	before := c.builds
	c.builds = make(map[string]*starling.App, len(before))
	for _, app := range v.AppsWithBuilds() {
		if c.builds[app.Name] = app; before[app.Name] != app {
			c.set(starling.StagingName(app.Name), buildClaims(v, app))
		}
		delete(before, app.Name)
	}
	for app := range before {
		c.set(starling.StagingName(app), appClaims{})
	}
}

func buildClaims(v raftfsm.View, app *starling.App) (a appClaims) {
	self := v.Region()
	for _, b := range app.Upkeep.Builds.All {
		if origin := originOf(v, b.Artifact); origin == self || app.Home == self || !app.Deploy.ExcludesRegion(self) {
			a.all = append(a.all, claim{artifact: b.Artifact, origin: origin, priority: wantKeptBuild})
		}
	}
	return a
}
