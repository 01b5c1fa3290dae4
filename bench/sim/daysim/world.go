package daysim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/starlingdeploy/starling/bench/sim/fleetmodel"
	"github.com/starlingdeploy/starling/bench/sim/planemodel"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

const (
	beatEvery = 5 * time.Second // within rpc.LeaseTTL
	homeName  = "home"
)

// pace lets changes gather for longer than the server does, which costs up to two seconds at each step.
var pace = planemodel.Pace{Rest: 2 * time.Second, Every: 5 * time.Second}

// world is one day.
type world struct {
	planemodel.World
	conf Config

	fsm    *raftfsm.FSM
	index  uint64
	leader *planemodel.Leader

	regions []*region
	caches  []string // of the home
	held    map[starling.Digest]bool
	fates   []*fate
	byID    map[string]*fate
	ended   int

	commands map[raftfsm.Type]int
	working  fleetmodel.Meter
	longest  int // queue
	most     int // under way at once
	underWay int
	queued   int
}

func newWorld(c Config) *world {
	w := &world{
		conf: c, Rand: rand.New(rand.NewPCG(c.Seed, 0xda7)), fsm: raftfsm.New(homeName),
		held: map[starling.Digest]bool{}, byID: map[string]*fate{}, commands: map[raftfsm.Type]int{},
	}
	names := map[string][]string{}
	for i := range c.Regions {
		r := &region{Region: w.conf.NewRegion(&w.Queue, regionCaches), w: w, name: fmt.Sprintf("region-%02d", i)}
		w.regions = append(w.regions, r)
		names[r.name] = []string{r.name + ".example:7471"}
	}
	w.leader = planemodel.NewLeader(&w.World, w, control.NewLeaderState(control.LeaderConfig{Region: homeName, Regions: names, Replicas: 2, Term: "day"}, w.Wall()), pace)
	return w
}

// begin sets the scene: members, apps, what people will submit.
func (w *world) begin() {
	var members []starling.Node
	add := func(name string, role starling.Role) {
		members = append(members, starling.Node{Name: name, Region: homeName, Addr: name + ".example:7471", Alive: true, Roles: []starling.Role{role}})
	}
	for i := range 3 {
		name := fmt.Sprintf("cache-%d", i)
		w.caches = append(w.caches, name)
		add(name, starling.RoleCache)
		add(fmt.Sprintf("server-%d", i), starling.RoleServer)
	}
	for i := range w.conf.Workers {
		k := w.newWorker(fmt.Sprintf("worker-%04d", i))
		add(k.Name, starling.RoleWorker)
		w.After(time.Duration(i)*time.Millisecond, k.Seek)
	}
	slices.SortFunc(members, func(a, b starling.Node) int { return cmp.Compare(a.Name, b.Name) })
	w.leader.SetMembers(members)
	// With something of this level in use leaders pick jobs, as in any region with enrolled machines.
	w.commit(raftfsm.TypeMachineRegister, raftfsm.MachineRegister{MachineFacts: raftfsm.MachineFacts{Name: "m1", Gossip: "10.0.0.1:7472"}, Max: 3})
	for i := range w.conf.Apps {
		w.commit(raftfsm.TypeAppApply, raftfsm.AppApply{App: appOf(appName(i))})
	}
	w.submissions()
}

func appName(i int) string { return fmt.Sprintf("app-%04d", i) }

// View implements planemodel.Server.
func (w *world) View() raftfsm.View { return w.fsm.View() }

// Clock implements planemodel.Server.
func (w *world) Clock() time.Time { return w.Wall() }

// Turn implements planemodel.Server. Caches and workers hear of the leader's decisions at once.
func (w *world) Turn(f func()) {
	f()
	w.reportCaches()
	w.leader.GrantLeases()
}

// Commit implements planemodel.Server.
func (w *world) Commit(actor string, t raftfsm.Type, payload any, answer planemodel.Reply) {
	c, err := raftfsm.NewCommand(t, w.Wall(), actor, payload)
	if err != nil {
		answer(nil, err)
		return
	}
	w.Propose([]raftfsm.Command{c}, func(results []raftfsm.Result, _ error) { answer(nil, results[0].Err) })
}

// commit applies a command that must be accepted.
func (w *world) commit(t raftfsm.Type, payload any) {
	w.Commit("day", t, payload, func(_ any, err error) {
		if err != nil {
			w.Fail("%s: %v", t, err)
		}
	})
}

// Propose implements planemodel.Server. It applies the entry at once.
func (w *world) Propose(cmds []raftfsm.Command, done func([]raftfsm.Result, error)) {
	data, err := raftfsm.Encode(cmds)
	if err != nil {
		w.Fail("encode an entry: %v", err)
		return
	}
	before := w.View()
	w.index++
	results := w.fsm.Apply(&raft.Log{Index: w.index, Data: data}).([]raftfsm.Result)
	for i, r := range results {
		if w.commands[cmds[i].Type]++; r.Err == nil && r.Deployment != nil {
			w.observe(r.Deployment)
			w.recordQueueCause(before, r.Deployment)
		}
	}
	w.leader.Look()
	done(results, nil)
}

// recordQueueCause records whether d was queued behind another deployment of its app in v, the state in which the leader failed it.
func (w *world) recordQueueCause(v raftfsm.View, d *starling.Deployment) {
	if f := w.byID[d.ID]; f != nil && d.Phase == starling.PhaseFailed && f.was == starling.PhaseQueued {
		_, busy := v.UnderWay(d.App)
		next, queued := v.NextForApp(d.App)
		f.behindApp = busy || queued && next.ID != d.ID
	}
}

// reportCaches lets the home's caches say that they hold what was built, which they do from
// the moment that a worker has uploaded it.
func (w *world) reportCaches() {
	wants := w.leader.Wants().Wants
	news := false
	for _, want := range wants {
		news = news || !w.held[want.Artifact]
	}
	if !news {
		return
	}
	held := make(map[starling.Digest]bool, len(wants))
	report := rpc.CacheReport{}
	for _, want := range wants {
		held[want.Artifact] = true
		report.Holds = append(report.Holds, rpc.CacheHold{Artifact: want.Artifact, ChunksDone: 1, ChunksTotal: 1, Complete: true, Caches: w.caches})
	}
	w.held = held
	for _, name := range w.caches {
		report.Name = name
		if err := w.leader.CacheReport(report, w.Wall()); err != nil {
			w.Fail("%v", err)
		}
	}
	w.leader.Look()
}

// observe follows a deployment that a command has changed.
func (w *world) observe(d *starling.Deployment) {
	f := w.byID[d.ID]
	if f == nil {
		return
	}
	if d.Phase != f.phase {
		w.count(f.phase, -1)
		w.count(d.Phase, 1)
		f.was, f.phase = f.phase, d.Phase
	}
	switch {
	case d.Phase.Terminal() && !f.over:
		f.over, f.dep = true, d
		w.ended++
		if late := d.EndedAt.Sub(d.Deadline); late > 2*pace.Every {
			w.Fail("deployment %s ended %s after its deadline", d.ID, late)
		}
		for _, p := range f.parts {
			p.stop()
		}
		f.parts = nil
	case d.Phase.Terminal():
		w.Fail("deployment %s has ended twice", d.ID)
	case !d.Generation.IsZero():
		w.steer(f, d)
	}
}

// count keeps how many are queued and under way.
func (w *world) count(p starling.Phase, n int) {
	switch {
	case p == starling.PhaseQueued:
		w.queued += n
		w.longest = max(w.longest, w.queued)
	case p != "" && !p.Terminal():
		w.underWay += n
		w.most = max(w.most, w.underWay)
	}
}
