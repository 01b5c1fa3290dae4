package control

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/cluster/turns"
	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const (
	reportEvery        = 500 * time.Millisecond
	reportRefreshEvery = 2 * time.Second
)

func EmptyMirror(m *starling.Mirror) bool {
	return len(m.Apps)+len(m.Deployments)+len(m.Goals)+len(m.Artifacts)+len(m.Releases)+len(m.Tokens)+len(m.SignOuts)+len(m.Takeovers)+len(m.Secrets)+len(m.Discards) == 0
}

// WorthSending tells whether reports should go out now: at once when the home can act
// on them, soon when anything changed, and now and then in any case.
func WorthSending(reports, last []starling.RegionReport, since time.Duration) bool {
	switch {
	case since >= reportRefreshEvery:
		return true
	case slices.EqualFunc(reports, last, sameMilestone):
		return since >= reportEvery && !reflect.DeepEqual(reports, last)
	}
	return true
}

// sameMilestone reports whether two reports lead the home to the same decisions.
func sameMilestone(a, b starling.RegionReport) bool {
	a.Counts, _ = blame.AllBroken.Apply(a.Counts, a.Region, a.Faults)
	b.Counts, _ = blame.AllBroken.Apply(b.Counts, b.Region, b.Faults)
	staged := func(c *starling.Counts) bool { return c.Staged+c.Failed >= c.Target }
	sameGoal := a.App == b.App && a.Generation == b.Generation && a.Revision == b.Revision
	sameFailures := a.Counts.Failed == b.Counts.Failed && a.Counts.Leaving.Failed == b.Counts.Leaving.Failed && a.Counts.Broken == b.Counts.Broken
	sameProgress := a.Placing.Placed == b.Placing.Placed && staged(&a.Counts) == staged(&b.Counts) && a.Counts.Settled() == b.Counts.Settled()
	return sameGoal && sameFailures && sameProgress && a.Upgrades == b.Upgrades
}

const RefusedRetryAfter = 2 * time.Second // before a refused decision is proposed again

// LeaderState is all that a region's leader keeps in memory, for one term, and all that it
// decides. It reads no clock, does no I/O and starts no goroutine: the server drives it
// on wall time, the simulator of the control plane on virtual time. Decide, Commands and
// Refused are for one goroutine, the rest for any.
type LeaderState struct {
	Conf  LeaderConfig
	Since time.Time

	Builds      *Heartbeats // of builds
	Hooks       *HookBoard
	Logs        *LogBoard
	Drafts      *DraftBoard
	BuildCaches *BuildCacheBoard
	Cells       *CellBoard
	ailments    ailmentBoard
	requests    requestBoard
	watcher     watcher
	published   atomic.Pointer[published] // never nil
	announcer   announcer
	turns       turns.Book
	Caches      *CacheBoard
	marks       *markBoard
	HomeReports *homeBoard
	Progress    *progressBoard
	Curves      *CurveBoard
	Dirs        *Directories
	Conflicts   *ConflictBoard
	WantList    *WantList
	Decider     *Decider
	zones       zones
	keeper      cellKeeper
	Election    *Election
	Stalls      Stalls
	placer      placer
	open        openGoals
	Refusals    map[string]time.Time // decisions not to repeat before a time

	Stored StoredBoard

	placedCache  tableCache[starling.Digest]
	goalCache    tableCache[*starling.Goal]
	machineGoals tableCache[*starling.Goal]

	IdleSlots atomic.Int64 // the last result of LeaseQueue.IdleSlots
	Workers   WorkerBoard
	Line      JobLine

	certificates certificateBoard
	hosts        hostBoard
	upgrades     upgradeBoard

	mu      sync.Mutex
	members []starling.Node // sorted by name

	newRegions atomic.Pointer[map[string][]string] // see SetRegions
}

// LeaderConfig says for whom a leader decides.
type LeaderConfig struct {
	Region   string
	Regions  map[string][]string // QUIC addresses of the other regions' servers, as configured
	Replicas int                 // caches that hold each chunk
	CellMax  int                 // machines of a cell; 0: starling.MaxCellMachines
	// CellQuiet is how long a cell must not have changed before it is split or merged; 0: a minute.
	CellQuiet time.Duration
	// TakeoverAfter is how long a region must be silent before the others may vote for one
	// to take over its apps; 0: they never do.
	TakeoverAfter time.Duration
	Term          string    // of this leader, different from the region's other leaders'
	Settled       time.Time // before this the membership may be incomplete: nothing is reported
	// NoMachines says that the region had none when the term began, so no earlier leader has granted a turn.
	NoMachines bool

	UpgradedFromLevel4 bool          // see raftnode.UpgradedFromLevel4
	GossipKeyID        func() string // of the key in use; may be nil
}

// NewLeaderState returns what a leader knows at the beginning of its term: nothing.
func NewLeaderState(conf LeaderConfig, since time.Time) *LeaderState {
	r := &LeaderState{
		Conf: conf, Since: since,
		Builds:      newHeartbeats(),
		Hooks:       newHookBoard(),
		Logs:        newLogBoard(),
		Drafts:      newDraftBoard(),
		BuildCaches: newBuildCacheBoard(),
		Cells:       newCellBoard(conf.Region, since),
		Caches:      newCacheBoard(),
		marks:       newMarkBoard(),
		HomeReports: newHomeBoard(),
		Progress:    newProgressBoard(),
		Curves:      newCurveBoard(),
		Dirs:        NewDirectories(),
		Conflicts:   newConflictBoard(),
		Decider:     NewDecider(),
		keeper:      cellKeeper{most: cmp.Or(conf.CellMax, starling.MaxCellMachines), quiet: cmp.Or(conf.CellQuiet, CellQuiet)},
		Election:    NewElection(conf.Region, conf.Term, conf.TakeoverAfter, since),
		requests:    requestBoard{failing: map[string]failingRequests{}},
		announcer:   announcer{last: map[string]starling.Event{}},
		Refusals:    map[string]time.Time{},
	}
	r.published.Store(&published{})
	r.WantList = newWantList(conf.Term, since, r.goals)
	return r
}

// SetMembers takes the region's present membership, sorted by name.
func (r *LeaderState) SetMembers(all []starling.Node) {
	r.mu.Lock()
	r.members = all
	r.mu.Unlock()
	r.Caches.setMembers(all)
	r.Workers.setMembers(all)
}

func (r *LeaderState) nodes() []starling.Node {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.members
}

// LiveWorkers counts the workers of this region.
func (r *LeaderState) LiveWorkers() int {
	workers := 0
	for _, n := range r.nodes() {
		if n.Alive && n.Has(starling.RoleWorker) {
			workers++
		}
	}
	return workers
}

// Decide is one look: the region's own affairs, then those of the apps homed here. now was
// read before v, so that what is known by now of something that v lacks is newer than now.
func (r *LeaderState) Decide(v raftfsm.View, now time.Time) []Decision {
	goals := r.goals(v)
	r.Cells.look(v, r.machineGoals.get(v.MachineGoalsEdition(), v.MachineGoals), now)
	r.Caches.keepGoals(goals, v.Placed)
	r.marks.keepGoals(goals)
	r.BuildCaches.dropDeleted(v, now)
	r.Workers.forgetEnded(v)
	r.WantList.exclude(r.Caches.review(r.WantList.has, now))
	r.WantList.makeRoom(r.Caches)
	r.WantList.Update(v, r.Dirs, &r.Stored, r.Conf.Region, min(r.Conf.Replicas, r.Caches.count()))
	out := append(r.regional(v, now), r.Election.decisions(v)...)
	out = append(out, r.keeper.decide(v, now)...)
	obs := r.observe(v, watchedOf(v, r.openGoals(v, now), now), now)
	if err := r.Election.Supported(v, now); err != nil {
		// What ends here now might end otherwise where the apps are taken over, and nobody
		// would see it: the deadline waits until a majority of regions can be heard.
		r.published.Store(&published{cutOff: err})
		return out
	}
	r.checkWatches(v, obs)
	out = append(out, r.announceUnhealthy(v, now)...)
	out = slices.Concat(out, r.unacknowledged(v, &obs), r.Decider.Decide(v, obs))
	r.published.Store(new(r.Decider.published))
	r.recordLostBuilds(v, out)
	return out
}

// observe gathers what the decider needs, this region's own reports included.
func (r *LeaderState) observe(v raftfsm.View, watched []*starling.Deployment, now time.Time) Observations {
	active := v.Active()
	for _, d := range active {
		if report, ok := r.buildReport(v, d, now); ok {
			r.HomeReports.Record(report, now)
		}
		catchUp := d.Order == starling.OrderCatchUp
		if d.Generation.IsZero() && !catchUp { // no goal yet
			continue
		}
		if report, ok := r.ReportOn(v, d.App, now); ok && (catchUp || report.Generation == d.Generation) {
			report.Marks.Now = now
			r.HomeReports.Record(report, now)
		}
	}
	r.Drafts.keep(active, now)
	reports := r.HomeReports.keep(active, watched...)
	for _, d := range active {
		r.Curves.note(d, reports[reportName(d)], now)
	}
	return Observations{
		Now: now, Since: r.Since,
		Heard:     r.Builds.lastHeard(buildLeases(active)),
		HookHeard: r.Hooks.lastHeard(hookLeases(active)),
		Reports:   reports,
		Workers:   r.LiveWorkers(),
		Zone:      r.zones.find,
		watched:   watched,
		dirs:      r.Dirs,
		conflicts: r.Conflicts,
		stalls:    r.Stalls.all(),

		workers:       &r.Workers,
		hosts:         &r.hosts,
		brokenWorkers: r.brokenWorkers(now),
	}
}

// Commands makes commands of decisions, but for those refused a moment ago: the state
// would change with every refusal and the leader would never rest.
func (r *LeaderState) Commands(decisions []Decision, now time.Time, actor string) ([]raftfsm.Command, error) {
	for key, until := range r.Refusals {
		if !now.Before(until) {
			delete(r.Refusals, key)
		}
	}
	var cmds []raftfsm.Command
	for _, d := range decisions {
		c, err := raftfsm.NewCommand(d.Type, now, actor, d.Payload)
		if err != nil {
			return nil, err
		}
		if _, ok := r.Refusals[string(c.Type)+string(c.Data)]; !ok {
			cmds = append(cmds, c)
		}
	}
	return cmds, nil
}

// Refused notes that the state machine refused a command.
func (r *LeaderState) Refused(c raftfsm.Command, now time.Time) {
	r.Refusals[string(c.Type)+string(c.Data)] = now.Add(RefusedRetryAfter)
}

// Heartbeat renews a worker's lease, or fails with ErrFenced if that is over.
func (r *LeaderState) Heartbeat(v raftfsm.View, worker, id string, req rpc.HeartbeatRequest, now time.Time) error {
	d, err := r.Leased(v, worker, id, req.Lease)
	if err != nil {
		return err
	}
	r.Builds.Beat(d.ID, d.Lease, now)
	r.Workers.hear(worker, now, func(*workerHealth) {})
	return r.Drafts.heard(d.ID, req, now)
}

// Leased returns the deployment that a worker is building under a lease, or ErrFenced
// if that is over.
func (r *LeaderState) Leased(v raftfsm.View, worker, id string, lease uint64) (*starling.Deployment, error) {
	d, ok := v.Deployment(id)
	switch {
	case !ok:
		return nil, fmt.Errorf("deployment %.80q: %w", id, starling.ErrNotFound)
	case d.Home != r.Conf.Region:
		return nil, fmt.Errorf("the home region of deployment %s is %s: %w", id, d.Home, starling.ErrFenced)
	case d.Phase != starling.PhaseBuilding || lease == 0 || d.Lease != lease:
		return nil, fmt.Errorf("lease %d on deployment %s has ended: the deployment is %s: %w", lease, id, d.Phase, starling.ErrFenced)
	case !holds(d, worker):
		return nil, fmt.Errorf("deployment %s is leased to %s: %w", id, d.Worker, starling.ErrForbidden)
	}
	return d, nil
}

// holds reports whether d was leased to a slot of a worker.
func holds(d *starling.Deployment, worker string) bool {
	return strings.HasPrefix(d.Worker, worker+"/")
}

// Complete makes the command that ends a build well. inForce is false for what the state
// machine must tell: the retry of a completion, or a lease that is over.
func (r *LeaderState) Complete(v raftfsm.View, worker, id string, req rpc.CompleteRequest) (done raftfsm.JobComplete, inForce bool, err error) {
	d, err := r.Leased(v, worker, id, req.Lease)
	if err != nil && !errors.Is(err, starling.ErrFenced) {
		return done, false, err
	}
	inForce = err == nil
	if !inForce {
		if d, _ = v.Deployment(id); d == nil || !holds(d, worker) {
			return done, false, err
		}
	}
	a := req.Artifact
	found := ""
	if a.SHA != d.SHA && starling.IsSHA(a.SHA) || d.Ref != "" {
		found = a.SHA
	}
	a.Actor, a.Region, a.App, a.SHA = d.Actor, r.Conf.Region, d.App, d.SHA
	return raftfsm.JobComplete{
		ID: d.ID, Lease: req.Lease, SHA: found, Artifact: a, NewBytes: req.NewBytes, UploadMS: max(0, req.UploadMS), Log: req.Log, Sandboxed: req.Sandboxed, Commits: req.Commits,
		CommandMS: req.CommandMS, ImageDigest: req.ImageDigest, Reused: req.Reused, LogTimes: r.Logs.Times(id, starling.BuildSection(d.Attempt)),
	}, inForce, nil
}

// Wants returns what the region's caches are to hold.
func (r *LeaderState) Wants() rpc.Wants {
	r.WantList.mu.Lock()
	defer r.WantList.mu.Unlock()
	return r.WantList.wants
}

// CacheReport takes a cache's word on all that it holds.
func (r *LeaderState) CacheReport(report rpc.CacheReport, now time.Time) error {
	return r.Caches.Record(report, now)
}

// RegionReports takes another region's word on the apps homed here.
func (r *LeaderState) RegionReports(v raftfsm.View, reports []starling.RegionReport, now time.Time) error {
	for _, report := range reports {
		if err := CheckReport(&report); err != nil {
			return err
		}
		_, catchingUp := v.MissedHook(report.App, report.Region)
		g, _ := v.Goal(report.App)
		watched, watching := v.Watched(g, now)
		watching = watching && TakesPart(watched, report.Region)
		d, underWay := v.UnderWay(report.App)
		deploying := underWay && (TakesPart(d, report.Region) || slices.Contains(d.LeavingRegions, report.Region))
		if catchingUp || watching || deploying || awaitsBuildReport(v, &report) {
			r.HomeReports.Record(report, now)
		}
	}
	return nil
}

// ReportsFor lists this region's reports on the unsettled goals of a home and then, as far as there is room, on the watched ones.
func (r *LeaderState) ReportsFor(v raftfsm.View, home string, now time.Time) []starling.RegionReport {
	var out, watched []starling.RegionReport
	for _, g := range r.openGoals(v, now) {
		if g.Home != home || len(out) == rpc.MaxReports {
			continue
		}
		if d, ok := v.Deployment(g.Deployment); ok && (d.Phase.Terminal() || slices.Contains(d.ExcludedRegions, r.Conf.Region)) && !awaitsPostHook(v, g) {
			if w := reportedWatch(v, g, now); w != nil && TakesPart(w, r.Conf.Region) {
				if report, ok := r.watchReport(g, now); ok {
					watched = append(watched, report)
				}
			}
			continue
		}
		if report, ok := r.ReportOn(v, g.App, now); ok {
			out = append(out, report)
		}
	}
	watched = append(watched, r.buildReportsFor(v, home, now)...)
	return append(out, watched[:min(len(watched), rpc.MaxReports-len(out))]...)
}

// Batch is what another region gets that has seen this one's changes up to index.
func (r *LeaderState) Batch(v raftfsm.View, index uint64) rpc.MirrorBatch {
	b := rpc.MirrorBatch{Mirror: v.ChangedSince(r.Conf.Region, index), Placed: r.Placed(v), Directory: r.directory()}
	b.Drafts, _ = r.Drafts.All()
	return b
}

// Learn takes another region's batch, asked for from index cursor on. news: it says
// something of the region itself that was not known. worth: it holds records to commit.
func (r *LeaderState) Learn(b rpc.MirrorBatch, cursor uint64, now time.Time) (news, worth bool) {
	before := r.Dirs.At()
	r.Dirs.Learn(b, now)
	return r.Dirs.At() != before, b.Mirror.Index > cursor && !EmptyMirror(&b.Mirror)
}

// directory describes this region to others.
func (r *LeaderState) directory() rpc.Directory {
	d := rpc.Directory{Region: r.Conf.Region, Servers: []starling.Node{}, Caches: []starling.Node{}}
	for _, n := range r.nodes() {
		if n.Has(starling.RoleServer) && len(d.Servers) < MaxServersPerRegion {
			d.Servers = append(d.Servers, n)
		}
		if n.Has(starling.RoleCache) && len(d.Caches) < maxCachesPerRegion {
			d.Caches = append(d.Caches, n)
		}
	}
	d.BlockingCaches = r.Caches.blocking(r.Conf.Region)
	d.Workers = r.LiveWorkers()
	d.IdleWorkers = min(d.Workers, int(r.IdleSlots.Load())) // a worker asks for one slot at a time
	d.Machines = r.Cells.alive()
	byName := func(a, b starling.Node) int { return cmp.Compare(a.Name, b.Name) }
	slices.SortFunc(d.Servers, byName)
	slices.SortFunc(d.Caches, byName)
	return d
}
