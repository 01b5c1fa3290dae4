package control

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

// world runs the real state machine, leader and cell tally of some regions on a manual clock. Its caches and machines do
// at once what they are asked, unless a test changes their reports. Its worker builds only in reach and finishBuild.
//
//	w := newWorld(t, 2)
//	w.app("web", func(a *starling.App) { a.Deploy.Strategy.Approval = true })
//	id := w.deploy("web")
//	w.settle()
//	w.wantWaits(id, starling.WaitApproval)
type world struct {
	*testRegion // "east", the home of all apps
	t           *testing.T
	regions     []*testRegion
	submitted   int
}

// testRegion has a server s1, a cache c1, a worker w1, and machines named REGION-1, REGION-2, … with the tag role=web.
type testRegion struct {
	*teststate.Region
	name     string
	leader   *LeaderState
	members  []starling.Node // without the machines; a change takes effect in the next round
	machines []*testMachine

	cutOff  bool                   // it exchanges nothing with other regions
	onCache func(*rpc.CacheReport) // changes each cache's report; may be nil

	tallies map[string]*cell.Tally // by cell
	cursors map[string]uint64      // of the mirrors, by region
}

type testMachine struct {
	starling.Node
	onReport behaviour                         // may be nil
	runs     map[string]starling.MachineReport // the last healthy report, by app
}

// behaviour changes the report of a machine that would otherwise follow the goal. A report without a State is not sent.
type behaviour func(g *starling.Goal, r *starling.MachineReport)

func keepsFetching(_ *starling.Goal, r *starling.MachineReport) { r.State = starling.MachineFetching }

func keepsActivating(_ *starling.Goal, r *starling.MachineReport) {
	if r.State == starling.MachineHealthy {
		r.State = starling.MachineActivating
	}
}

// failsToActivate fails every release but that of a revert.
func failsToActivate(g *starling.Goal, r *starling.MachineReport) {
	if r.State == starling.MachineHealthy && !g.IsRevert() {
		r.State, r.Reason = starling.MachineFailed, "exit status 1"
	}
}

// holdsOneChunk is an onCache for a cache that gets 1 of the 4 chunks of each artifact.
func holdsOneChunk(r *rpc.CacheReport) {
	for i := range r.Holds {
		r.Holds[i].ChunksDone, r.Holds[i].Complete = 1, false
	}
}

// newWorld returns the region "east" with some machines. Its leader was elected an hour ago.
func newWorld(t *testing.T, machines int) *world {
	t.Helper()
	w := &world{t: t}
	w.addRegion("east", machines)
	return w
}

// addRegion also replaces all leaders, with ones that were elected an hour ago.
func (w *world) addRegion(name string, machines int) *testRegion {
	w.t.Helper()
	r := &testRegion{Region: teststate.Named(w.t, name), name: name, tallies: map[string]*cell.Tally{}, cursors: map[string]uint64{}}
	r.members = []starling.Node{
		teststate.Node(name, "c1", starling.RoleCache), teststate.Node(name, "s1", starling.RoleServer), teststate.Node(name, "w1", starling.RoleWorker),
	}
	w.regions = append(w.regions, r)
	w.testRegion = w.regions[0]
	r.Now = w.Now
	for i := range machines {
		r.addMachine(teststate.Node(name, fmt.Sprint(name, "-", i+1), starling.RoleMachine))
	}
	for _, r := range w.regions {
		w.electAt(r, w.Now.Add(-time.Hour))
	}
	w.settle()
	return r
}

func (r *testRegion) addMachine(n starling.Node) {
	r.Must(raftfsm.TypeMachineRegister, raftfsm.MachineRegister{Name: n.Name, Zone: n.Zone, Rack: n.Rack, Tags: n.Tags, Gossip: n.Addr, Max: starling.MaxCellMachines})
	r.machines = append(r.machines, &testMachine{Node: n, runs: map[string]starling.MachineReport{}})
}

// allMachines sets the behaviour of the region's machines. With nil they follow their goals.
func (r *testRegion) allMachines(b behaviour) {
	for _, m := range r.machines {
		m.onReport = b
	}
}

func (r *testRegion) view() raftfsm.View { return r.FSM.View() }

// elect gives a region a new leader, which has heard nothing yet.
func (w *world) elect(r *testRegion) { w.electAt(r, w.Now) }

func (w *world) electAt(r *testRegion, since time.Time) {
	others := map[string][]string{}
	for _, o := range w.regions {
		if o != r {
			others[o.name] = []string{teststate.Node(o.name, "s1").Addr}
		}
	}
	r.leader = NewLeaderState(LeaderConfig{Region: r.name, Regions: others, Replicas: 1, Term: since.String()}, since)
	r.leader.SetMembers(slices.Clone(r.members))
}

// app applies an app with a build and the default settings, after the changes.
func (w *world) app(name string, changes ...func(*starling.App)) {
	a := starling.App{Name: name, Source: starling.SourceSpec{Git: "https://example.org/" + name}, Build: &starling.BuildSpec{Command: []string{"make"}}}
	a.Deploy.Run = []string{name}
	for _, change := range changes {
		change(&a)
	}
	a.SetDefaults()
	w.Must(raftfsm.TypeAppApply, raftfsm.AppApply{App: a})
}

// withStrategy is a change for app.
func withStrategy(s starling.Strategy) func(*starling.App) {
	return func(a *starling.App) { a.Deploy.Strategy = s }
}

func testArtifact(name string) starling.Artifact {
	return starling.Artifact{Digest: starling.DigestOf([]byte(name)), Bytes: 1000, Files: 1, Chunks: 4}
}

// artifact registers testArtifact(name).
func (w *world) artifact(name string) starling.Digest {
	return w.Must(raftfsm.TypeArtifactRegister, raftfsm.ArtifactRegister{Artifact: testArtifact(name)}).Artifact.Digest
}

// submit queues a deployment, build, rollback or order for all regions, and returns its ID: d1, d2, … It creates a missing app.
// If s names nothing to deploy, it gets a new commit, which needs a build.
func (w *world) submit(s raftfsm.Submit) string {
	if _, ok := w.view().App(s.App); !ok {
		w.app(s.App)
	}
	w.submitted++
	s.ID, s.ExactWaves = fmt.Sprint("d", w.submitted), !s.Rollback
	if s.Artifact.IsZero() && s.SHA+s.Ref+s.Image == "" && s.Order == "" && !s.Rollback {
		s.SHA = fmt.Sprintf("%040x", w.submitted)
	}
	if s.Regions == nil {
		for _, r := range w.regions {
			s.Regions = append(s.Regions, r.name)
		}
		slices.Sort(s.Regions)
	}
	return w.Must(raftfsm.TypeSubmit, s).Deployment.ID
}

// deploy submits a new artifact, which needs no build.
func (w *world) deploy(app string, changes ...func(*raftfsm.Submit)) string {
	s := raftfsm.Submit{App: app, Artifact: w.artifact(fmt.Sprint("d", w.submitted+1))}
	for _, change := range changes {
		change(&s)
	}
	return w.submit(s)
}

// release deploys a new artifact until it has succeeded.
func (w *world) release(app string) *starling.Deployment {
	w.t.Helper()
	return w.reach(w.deploy(app), starling.PhaseSucceeded)
}

// lease gives a queued build to w1, which acknowledges it.
func (w *world) lease(id string) *starling.Deployment {
	w.t.Helper()
	d := w.Must(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "w1/" + id, Deployment: id, Images: true}).Deployment
	if d == nil {
		w.t.Fatalf("%s cannot be leased", id)
	}
	w.check(w.leader.Heartbeat(w.view(), "w1", id, rpc.HeartbeatRequest{Lease: d.Lease}, w.Now))
	return d
}

// finishBuild completes a leased build with testArtifact(id).
func (w *world) finishBuild(id string) {
	w.t.Helper()
	done, _, err := w.leader.Complete(w.view(), "w1", id, rpc.CompleteRequest{Lease: w.deployment(id).Lease, Artifact: testArtifact(id)})
	w.check(err)
	w.Must(raftfsm.TypeJobComplete, done)
}

// reach runs rounds until a deployment has just entered a phase, and builds it if necessary. While nothing changes, a second
// passes for each round.
func (w *world) reach(id string, phase starling.Phase) *starling.Deployment {
	w.t.Helper()
	idle := 0
	for range 1000 {
		switch d := w.deployment(id); {
		case d.Phase == phase:
			return d
		case d.Phase.Terminal():
			w.wantPhase(id, phase)
		case slices.Contains(w.view().Buildable(), d):
			w.lease(id)
		case d.Phase == starling.PhaseBuilding:
			w.finishBuild(id)
		case w.round():
			idle = 0
		default:
			if idle++; idle >= quietRounds {
				w.skip(time.Second)
			}
		}
	}
	w.wantPhase(id, phase)
	return nil
}

// quietRounds is how many rounds without a commit it takes until every report has been acted on.
const quietRounds = 3

// settle runs rounds at the present time until nothing changes.
func (w *world) settle() {
	w.t.Helper()
	for rounds, idle := 0, 0; idle < quietRounds; rounds++ {
		if idle++; w.round() {
			idle = 0
		}
		if rounds == 200 {
			w.t.Fatal("the leaders never stop proposing")
		}
	}
}

// advance settles, moves the clock in one step, and settles again.
func (w *world) advance(d time.Duration) {
	w.t.Helper()
	w.settle()
	w.skip(d)
	w.settle()
}

// skip only moves the clock.
func (w *world) skip(d time.Duration) {
	for _, r := range w.regions {
		r.Now = r.Now.Add(d)
	}
}

// round delivers all reports, then lets each leader decide once. It reports whether anything was committed.
func (w *world) round() (changed bool) {
	w.t.Helper()
	for _, r := range w.regions {
		r.leader.SetMembers(slices.Clone(r.members))
		w.reportCaches(r)
		w.reportCells(r)
	}
	for _, from := range w.regions {
		for _, to := range w.regions {
			if from != to && !from.cutOff && !to.cutOff {
				changed = w.exchange(from, to) || changed
			}
		}
	}
	for _, r := range w.regions {
		changed = w.commit(r, r.leader.Decide(r.view(), w.Now)) || changed
	}
	return changed
}

// commit applies decisions as the server does, and reports whether any was accepted.
func (w *world) commit(r *testRegion, decisions []Decision) (accepted bool) {
	w.t.Helper()
	commands, err := r.leader.Commands(decisions, w.Now, "leader")
	w.check(err)
	for _, c := range commands {
		if err := r.Commit(c).Err; err != nil {
			w.t.Logf("%s refused %s: %v", r.name, c.Type, err)
			r.leader.Refused(c, w.Now)
		} else {
			accepted = true
		}
	}
	return accepted
}

// exchange sends one region's mirror batch and reports to another, and reports whether that committed records.
func (w *world) exchange(from, to *testRegion) bool {
	w.t.Helper()
	batch := from.leader.Batch(from.view(), to.cursors[from.name])
	_, worth := to.leader.Learn(batch, to.cursors[from.name], w.Now)
	if worth {
		to.view().KeepNewerCopies(&batch.Mirror)
		to.Must(raftfsm.TypeMirror, raftfsm.Mirror{Batch: batch.Mirror})
	}
	to.cursors[from.name] = batch.Mirror.Index
	w.check(to.leader.RegionReports(to.view(), from.leader.ReportsFor(from.view(), to.name, w.Now), w.Now))
	return worth
}

func (w *world) reportCaches(r *testRegion) {
	w.t.Helper()
	var caches []string
	for _, n := range r.members {
		if n.Alive && n.Has(starling.RoleCache) {
			caches = append(caches, n.Name)
		}
	}
	for _, name := range caches {
		report := rpc.CacheReport{Name: name}
		for _, want := range r.leader.Wants().Wants {
			report.Holds = append(report.Holds, rpc.CacheHold{Artifact: want.Artifact, ChunksDone: 4, ChunksTotal: 4, Complete: true, Caches: caches})
		}
		if r.onCache != nil {
			r.onCache(&report)
		}
		w.check(r.leader.CacheReport(report, w.Now))
	}
}

// reportCells lets the live machines of each cell follow the goals, and the first of them report to the leader.
func (w *world) reportCells(r *testRegion) {
	w.t.Helper()
	v := r.view()
	goals := v.FeedGoals()
	for _, c := range v.Cells() {
		tally := cmp.Or(r.tallies[c.Name], cell.NewTally(r.name))
		r.tallies[c.Name] = tally
		report, live := r.gatherCell(c, tally)
		if len(live) == 0 {
			continue
		}
		for _, g := range goals {
			g = g.In(r.name)
			for _, m := range live {
				if said := m.follow(g); said.State != "" {
					_, err := tally.Record(said, w.Now)
					w.check(err)
				}
			}
			counts, _ := tally.Count(g, w.Now)
			report.Apps = append(report.Apps, counts)
		}
		_, _, err := r.leader.CellReport(v, report, w.Now)
		w.check(err)
	}
}

// gatherCell tells a cell's tally its members, and returns the cell's report without apps.
func (r *testRegion) gatherCell(c *starling.Cell, tally *cell.Tally) (report rpc.CellReport, live []*testMachine) {
	report = rpc.CellReport{Cell: c.Name, Version: c.Version}
	var nodes []starling.Node
	var draining []string
	slots := map[string]int{}
	for _, m := range r.machines {
		record, ok := r.view().Machine(m.Name)
		if !ok || record.Cell != c.Name {
			continue
		}
		nodes, slots[m.Name] = append(nodes, m.Node), record.Slot
		if record.Standing == starling.StandingDraining {
			draining = append(draining, m.Name)
		}
		if m.Alive {
			live = append(live, m)
			report.Alive.Set(record.Slot)
			report.Relay = live[0].Node
		}
	}
	slices.SortFunc(nodes, func(a, b starling.Node) int { return strings.Compare(a.Name, b.Name) })
	tally.SetSlots(slots)
	tally.SetDraining(draining)
	tally.SetMembers(nodes)
	return report, live
}

// follow returns the machine's report on a goal. It has no State if the goal does not concern the machine.
func (m *testMachine) follow(g *starling.Goal) starling.MachineReport {
	r := starling.MachineReport{Node: m.Name, App: g.App, Generation: g.Generation, State: starling.MachineStaged, RankLimits: true}
	targets, err := starling.StoredSelector(g.Deploy.Placement())
	if r.Leaving = err != nil || !targets.Matches(&m.Node); r.Leaving && !g.FormerTargets().Matches(&m.Node) {
		return starling.MachineReport{}
	}
	if appstate.Due(g, &m.Node, r.Leaving) {
		r.State = starling.MachineHealthy
	}
	r.Running, r.RunningDeployment = m.runs[g.App].Running, m.runs[g.App].RunningDeployment
	if m.onReport != nil {
		m.onReport(g, &r)
	}
	if r.State == starling.MachineHealthy {
		if r.Running, r.RunningDeployment = g.Artifact, g.Deployment; r.Leaving {
			r.Running, r.RunningDeployment = starling.Digest{}, ""
		}
		m.runs[g.App] = r
	}
	return r
}

func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// deployment returns the home's record.
func (w *world) deployment(id string) *starling.Deployment {
	w.t.Helper()
	d, ok := w.view().Deployment(id)
	if !ok {
		w.t.Fatalf("there is no deployment %s", id)
	}
	return d
}

func (w *world) waits(id string) []starling.Wait {
	w.t.Helper()
	return w.leader.Waits(w.view(), w.Now)(w.deployment(id))
}

// why returns the answer of `starling why` as one text.
func (w *world) why(id string) string {
	w.t.Helper()
	var why starling.Why
	w.leader.Explain(w.view(), w.deployment(id), &why, w.Now)
	return strings.Join(why.Answer, " ")
}

func (w *world) wantPhase(id string, phase starling.Phase) *starling.Deployment {
	w.t.Helper()
	d := w.deployment(id)
	if d.Phase != phase {
		w.t.Fatalf("%s is %s, want %s; reason %q, waits %+v", id, d.Phase, phase, d.Reason, w.waits(id))
	}
	return d
}

// wantWaits checks the kinds of all waits, and returns the waits.
func (w *world) wantWaits(id string, kinds ...string) []starling.Wait {
	w.t.Helper()
	waits := w.waits(id)
	if !slices.EqualFunc(waits, kinds, func(w starling.Wait, kind string) bool { return w.Kind == kind }) {
		w.t.Fatalf("%s is %s and waits for %+v, want %q", id, w.deployment(id).Phase, waits, kinds)
	}
	return waits
}

// wantText checks that text contains all parts. It must not contain those that begin with "!".
func wantText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if rest, absent := strings.CutPrefix(part, "!"); strings.Contains(text, rest) == absent {
			t.Errorf("want %q in: %s", part, text)
		}
	}
}

// look is what the leader sees of one deployment, without a history. Use it for a rule about single reports.
type look struct{ Deciding }

// newLook has a rollout d1 of web in east, whose goal selects all machines. East has just reported the counts.
func newLook(t *testing.T, counts starling.Counts, changes ...func(*starling.App)) *look {
	t.Helper()
	east := teststate.Named(t, "east")
	a := starling.App{Name: "web", Deploy: starling.DeploySpec{Run: []string{"web"}}}
	for _, change := range changes {
		change(&a)
	}
	a.SetDefaults()
	d := &starling.Deployment{
		ID: "d1", App: "web", Home: "east", Phase: starling.PhaseRollingOut, ExactWaves: true, Regions: []starling.Placing{{Name: "east", Placed: true}},
		CreatedAt: east.Now, PhaseAt: east.Now, WaveAt: east.Now, Deadline: east.Now.Add(time.Hour),
	}
	d.Spec.Deploy = a.Deploy
	return &look{Deciding{
		decider: NewDecider(), View: east.FSM.View(), Dep: d, goal: &starling.Goal{App: "web", Deployment: "d1", Stage: starling.StageActivate, Cutoff: starling.CutoffAll},
		Obs: &Observations{Now: east.Now, Reports: map[string]map[string]Report{"web": {"east": {Counts: counts, At: east.Now}}}},
	}}
}

// switchedOf returns the counts of machines that are all due, of which some are healthy.
func switchedOf(healthy, machines int) starling.Counts {
	return starling.Counts{Target: machines, Staged: machines, Due: machines, Healthy: healthy}
}

// reports changes east's report.
func (l *look) reports(change func(*Report)) *look {
	r := l.Obs.Reports["web"]["east"]
	change(&r)
	l.Obs.Reports["web"]["east"] = r
	return l
}

func ofAnotherGeneration(r *Report) { r.Generation.Epoch++ }

// after moves the clock, lets east repeat its report, and returns a new Deciding with the same decider.
func (l *look) after(d time.Duration) *Deciding {
	l.Obs.Now = l.Obs.Now.Add(d)
	l.reports(func(r *Report) { r.At = r.At.Add(d) })
	return new(l.Deciding)
}

func (l *look) now() *Deciding { return l.after(0) }

// proposes reports whether a step after some time proposes a command of the type.
func (l *look) proposes(d time.Duration, want raftfsm.Type) bool {
	c := l.after(d)
	c.step()
	return slices.ContainsFunc(c.out, func(d Decision) bool { return d.Type == want })
}

// said returns the texts of a condition's waits, or the reason of its failure.
func said(o outcome) string {
	var texts []string
	for _, w := range o.waits {
		texts = append(texts, w.Text)
	}
	return strings.Join(texts, "; ") + o.why.reason
}

func wantEqual[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %+v, want %+v", what, got, want)
	}
}
