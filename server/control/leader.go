package control

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/cluster/turns"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/cells"
	"github.com/starlingdeploy/starling/server/control/election"
	"github.com/starlingdeploy/starling/server/control/internal/stalls"
	"github.com/starlingdeploy/starling/server/control/joblog"
	"github.com/starlingdeploy/starling/server/control/neighbours"
	"github.com/starlingdeploy/starling/server/control/placement"
	"github.com/starlingdeploy/starling/server/control/workers"
)

const RefusedRetryAfter = 2 * time.Second // before a refused decision is proposed again

// LeaderState is all that a region's leader keeps in memory, for one term, and all that it
// decides. It reads no clock, does no I/O and starts no goroutine: the server drives it
// on wall time, the simulator of the control plane on virtual time. Decide, Commands and
// Refused are for one goroutine, the rest for any.
type LeaderState struct {
	Conf  LeaderConfig
	Since time.Time

	Builds      *workers.Heartbeats // of builds
	Hooks       *workers.HookBoard
	Logs        *joblog.Board
	Drafts      *placement.DraftBoard
	BuildCaches *workers.BuildCacheBoard
	Cells       *cells.Board
	ailments    ailmentBoard
	requests    requestBoard
	watcher     watcher
	published   atomic.Pointer[published] // never nil
	announcer   announcer
	turns       turns.Book
	Caches      *placement.CacheBoard
	marks       *markBoard
	HomeReports *homeBoard
	Progress    *progressBoard
	Curves      *CurveBoard
	Dirs        *neighbours.Directories
	Conflicts   *ConflictBoard
	WantList    *placement.WantList
	Decider     *Decider
	zones       zones
	keeper      cellKeeper
	Election    *election.Election
	Stalls      stalls.Record
	placer      placement.Placer
	open        openGoals
	Refusals    map[string]time.Time // decisions not to repeat before a time

	Stored placement.StoredBoard

	placedCache  tableCache[starling.Digest]
	goalCache    tableCache[*starling.Goal]
	machineGoals tableCache[*starling.Goal]

	IdleSlots atomic.Int64 // the last result of LeaseQueue.IdleSlots
	Workers   workers.Board
	Line      workers.JobLine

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
		Builds:      workers.NewHeartbeats(),
		Hooks:       workers.NewHookBoard(),
		Logs:        joblog.NewBoard(),
		Drafts:      placement.NewDraftBoard(),
		BuildCaches: workers.NewBuildCacheBoard(conf.Region),
		Cells:       cells.NewBoard(conf.Region, since),
		Caches:      placement.NewCacheBoard(),
		marks:       newMarkBoard(),
		HomeReports: newHomeBoard(),
		Progress:    newProgressBoard(),
		Curves:      newCurveBoard(),
		Dirs:        neighbours.NewDirectories(),
		Conflicts:   newConflictBoard(),
		Decider:     NewDecider(),
		keeper:      cellKeeper{most: cmp.Or(conf.CellMax, starling.MaxCellMachines), quiet: cmp.Or(conf.CellQuiet, CellQuiet)},
		Election:    election.New(conf.Region, conf.Term, conf.TakeoverAfter, since),
		requests:    requestBoard{failing: map[string]failingRequests{}},
		announcer:   announcer{last: map[string]starling.Event{}},
		Refusals:    map[string]time.Time{},
	}
	r.published.Store(&published{})
	r.WantList = placement.NewWantList(conf.Term, since, r.goals)
	return r
}

// SetMembers takes the region's present membership, sorted by name.
func (r *LeaderState) SetMembers(all []starling.Node) {
	r.mu.Lock()
	r.members = all
	r.mu.Unlock()
	r.Caches.SetMembers(all)
	r.Workers.SetMembers(all)
}

func (r *LeaderState) nodes() []starling.Node {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.members
}

// LiveWorkers counts the workers of this region.
func (r *LeaderState) LiveWorkers() int {
	live := 0
	for _, n := range r.nodes() {
		if n.Alive && n.Has(starling.RoleWorker) {
			live++
		}
	}
	return live
}

// Decide is one look: the region's own affairs, then those of the apps homed here. now was
// read before v, so that what is known by now of something that v lacks is newer than now.
func (r *LeaderState) Decide(v raftfsm.View, now time.Time) []Decision {
	goals := r.goals(v)
	r.Cells.Refresh(v, r.machineGoals.get(v.MachineGoalsEdition(), v.MachineGoals), now)
	r.Caches.KeepGoals(goals, v.Placed)
	r.marks.keepGoals(goals)
	r.BuildCaches.DropDeleted(v, now)
	r.Workers.ForgetEnded(v)
	r.WantList.ReviewCaches(r.Caches, now)
	r.WantList.Update(v, r.Dirs, &r.Stored, r.Conf.Region, min(r.Conf.Replicas, r.Caches.CountLive()))
	out := append(r.regional(v, now), r.takeoverSteps(v)...)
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
	r.Drafts.Keep(active, now)
	reports := r.HomeReports.keep(active, watched...)
	for _, d := range active {
		r.Curves.note(d, reports[reportName(d)], now)
	}
	return Observations{
		Now: now, Since: r.Since,
		Heard:     r.Builds.LastHeard(workers.BuildLeases(active)),
		HookHeard: r.Hooks.LastHeard(workers.HookLeases(active)),
		Reports:   reports,
		Workers:   r.LiveWorkers(),
		Zone:      r.zones.find,
		watched:   watched,
		dirs:      r.Dirs,
		conflicts: r.Conflicts,
		stalls:    r.Stalls.All(),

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

// Wants returns what the region's caches are to hold.
func (r *LeaderState) Wants() rpc.Wants { return r.WantList.Current() }

// CacheReport takes a cache's word on all that it holds.
func (r *LeaderState) CacheReport(report rpc.CacheReport, now time.Time) error {
	return r.Caches.Record(report, now)
}

// CellReport takes a cell's word on itself and tells whether it is news. The answer lacks
// the term.
func (r *LeaderState) CellReport(v raftfsm.View, report rpc.CellReport, now time.Time) (rpc.CellReportResponse, bool, error) {
	heard, err := r.Cells.Record(v, report, now)
	return rpc.CellReportResponse{Seeds: heard.Seeds, Whole: heard.Whole}, heard.News, err
}
