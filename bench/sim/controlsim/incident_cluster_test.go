package controlsim_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/starlingdeploy/starling/bench/sim/controlsim"
	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

const (
	appName    = "shop"
	secretName = "PASSWORD"
	buildTime  = 2 * time.Second
)

// cluster runs the production state machine, leader and cell tally of each region in lockstep. TestPlane covers
// consensus and message loss; here a region has one server, so that response times can be checked.
type cluster struct {
	t         *testing.T
	now       time.Time
	regions   []*region // the first is the app's home
	machines  []*machine
	commits   map[starling.Digest]commit // by artifact
	secrets   map[uint64]int             // values, by version in the state machine
	active    bool                       // something changed in this round
	observe   func()                     // called after each of the home's own decisions
	migrated  string                     // a rollback whose pre hook finds a newer database in the home region
	downloads int
	outputs   map[string]output // of builds, by deployment; by default, each commit has its own artifact after buildTime

	trace   []string
	faults  []string // their kinds
	reached map[string]int
}

type output struct {
	artifact starling.Digest
	takes    time.Duration
}

type region struct {
	name     string
	fsm      *raftfsm.FSM
	leader   *control.LeaderState
	tally    *cell.Tally
	machines []*machine
	lost     bool // cut off from the other regions
	pulledAt time.Time
	cursors  map[string]uint64
}

func (c *cluster) home() *region { return c.regions[0] }

func (c *cluster) logf(format string, args ...any) {
	c.trace = append(c.trace, c.now.Format("04:05.00 ")+fmt.Sprintf(format, args...))
}

func (c *cluster) fault(kind, format string, args ...any) {
	if !slices.Contains(c.faults, kind) {
		c.faults = append(c.faults, kind)
		c.logf("FAULT %s: %s", kind, fmt.Sprintf(format, args...))
	}
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) addRegion(name string, machines int) {
	r := &region{name: name, fsm: raftfsm.New(name), tally: cell.NewTally(name), cursors: map[string]uint64{}}
	c.regions = append(c.regions, r)
	for i := range machines {
		m := &machine{cluster: c, region: r, held: map[starling.Digest]bool{},
			Name: fmt.Sprintf("%s-%02d", name, i), Region: name, Zone: fmt.Sprintf("z%d", i%2), Alive: true,
			Roles: []starling.Role{starling.RoleMachine}}
		facts := raftfsm.MachineFacts{Name: m.Name, Zone: m.Zone, Gossip: m.Name + ":7471"}
		res := c.propose(r, raftfsm.TypeMachineRegister, raftfsm.MachineRegister{MachineFacts: facts, Max: starling.MaxCellMachines})
		c.must(res.Err)
		m.record, m.app = res.Machine, controlsim.App{Node: m.Node, Host: m}
		r.machines, c.machines = append(r.machines, m), append(c.machines, m)
	}
}

// elect gives a region a leader with empty memory.
func (c *cluster) elect(r *region) {
	others := map[string][]string{}
	for _, o := range c.regions {
		if o != r {
			others[o.name] = []string{o.name + ":7471"}
		}
	}
	r.leader = control.NewLeaderState(control.LeaderConfig{Region: r.name, Regions: others, Replicas: 1, Term: c.now.String()}, c.now)
	r.leader.SetMembers([]starling.Node{{
		Name: "server", Region: r.name, Addr: r.name + ":7471", Alive: true,
		Roles: []starling.Role{starling.RoleServer, starling.RoleWorker, starling.RoleCache},
	}})
}

func (c *cluster) propose(r *region, t raftfsm.Type, payload any) raftfsm.Result {
	cmd, err := raftfsm.NewCommand(t, c.now, "user", payload)
	c.must(err)
	return c.apply(r, cmd)
}

func (c *cluster) apply(r *region, cmd raftfsm.Command) raftfsm.Result {
	data, err := raftfsm.Encode([]raftfsm.Command{cmd})
	c.must(err)
	c.active = true
	return r.fsm.Apply(&raft.Log{Index: r.fsm.View().Index() + 1, Data: data}).([]raftfsm.Result)[0]
}

// round delivers one message on each link. The clock moves faster while nothing happens.
func (c *cluster) round() {
	step := time.Second
	if c.active {
		step = 250 * time.Millisecond
	}
	c.now, c.active = c.now.Add(step), false
	c.build()
	for _, r := range c.regions {
		if home := c.home(); r != home && !r.lost {
			c.mirror(home, r)
			if c.now.Sub(r.pulledAt) >= 2*time.Second { // it has no apps, so the home only learns that it is there
				c.mirror(r, home)
				r.pulledAt = c.now
			}
			c.must(home.leader.RegionReports(home.fsm.View(), overWire(c, r.leader.ReportsFor(r.fsm.View(), home.name, c.now)), c.now))
		}
		c.decide(r)
		c.fillCache(r)
		c.runCell(r, true, func(m *machine, g *starling.Goal) {
			if v := r.fsm.View(); g.App == appName {
				m.follow(g)
				m.app.OfferStaging(v.KeptBuilds(appName).StagingGoal(), v.Index())
			}
		})
	}
}

func overWire[T any](c *cluster, in T) (out T) {
	data, err := json.Marshal(in)
	c.must(err)
	c.must(json.Unmarshal(data, &out))
	return out
}

func (c *cluster) mirror(from, to *region) {
	b := from.leader.Batch(from.fsm.View(), to.cursors[from.name])
	if _, changed := to.leader.Learn(b, to.cursors[from.name], c.now); changed {
		for _, records := range to.fsm.View().Overwritten(&b.Mirror) {
			if p := (raftfsm.Reconcile{Region: to.name, Records: records}); from.fsm.View().Reconciles(&p) {
				c.must(c.propose(from, raftfsm.TypeReconcile, p).Err)
				return
			}
		}
		to.fsm.View().KeepNewerCopies(&b.Mirror)
		c.must(c.propose(to, raftfsm.TypeMirror, raftfsm.Mirror{Batch: b.Mirror}).Err)
	}
	to.cursors[from.name] = b.Mirror.Index
}

func (c *cluster) decide(r *region) {
	decisions := r.leader.Decide(r.fsm.View(), c.now)
	for _, q := range r.leader.Questions() {
		verdict := q.Judge(c.errorRate(q.Deployment), c.now)
		decisions = append(decisions, control.Decision{Type: raftfsm.TypeJudge, Payload: raftfsm.Judge{ID: q.Deployment, Verdict: verdict}})
	}
	cmds, err := r.leader.Commands(decisions, c.now, "server")
	c.must(err)
	for _, cmd := range cmds {
		if err := c.apply(r, cmd).Err; err != nil {
			c.logf("%s: %s refused: %v", r.name, cmd.Type, err)
			r.leader.Refused(cmd, c.now)
		} else if r == c.home() {
			c.observe()
		}
	}
}

// errorRate is what Prometheus knows of the machines that run a deployment.
func (c *cluster) errorRate(id string) *control.Reading {
	for _, m := range c.machines {
		if m.Alive && m.deployment == id {
			if m.runs.defect == servesErrors {
				return &control.Reading{New: []starling.Sample{{Value: 1}}}
			}
			return &control.Reading{New: []starling.Sample{{Value: 0}}}
		}
	}
	return &control.Reading{}
}

// build is the home's worker. It has one slot for deployments and one for builds.
func (c *cluster) build() {
	home := c.home()
	v := home.fsm.View()
	for _, d := range v.Buildable() {
		slot := map[bool]string{false: "server/0", true: "server/1"}[d.IsBuild()]
		c.must(c.propose(home, raftfsm.TypeJobLease, raftfsm.JobLease{Worker: slot, Deployment: d.ID}).Err)
		c.observe()
	}
	for _, d := range v.Active() {
		if d.Phase != starling.PhaseBuilding {
			continue
		}
		out := cmp.Or(c.outputs[d.ID], output{artifactOf(d.SHA), buildTime})
		if c.now.Sub(d.PhaseAt) < out.takes {
			home.leader.Builds.Beat(d.ID, d.Lease, c.now)
			continue
		}
		built := starling.Artifact{Digest: out.artifact, Bytes: 1000, Files: 1, Chunks: 1}
		done, _, err := home.leader.Complete(v, "server", d.ID, rpc.CompleteRequest{Lease: d.Lease, Artifact: built})
		c.must(err)
		c.must(c.propose(home, raftfsm.TypeJobComplete, done).Err)
		c.observe()
	}
}

func artifactOf(sha string) starling.Digest { return starling.DigestOf([]byte(sha)) }

func (c *cluster) fillCache(r *region) {
	report := rpc.CacheReport{Name: "server"}
	for _, want := range r.leader.Wants().Wants {
		report.Holds = append(report.Holds, rpc.CacheHold{Artifact: want.Artifact, ChunksDone: 1, ChunksTotal: 1, Complete: true, Caches: []string{"server"}})
	}
	c.must(r.leader.CacheReport(report, c.now))
}

// runCell has each live machine follow the goals, and reports their state to the leader.
// The speaker is the first machine, or the last live one if it changes.
func (c *cluster) runCell(r *region, speakerChanges bool, follow func(*machine, *starling.Goal)) {
	v := r.fsm.View()
	record, _ := v.Cell(r.machines[0].record.Cell)
	report := rpc.CellReport{Cell: record.Name, Version: record.Version, Relay: r.machines[0].Node}
	var members []starling.Node
	var cordoned []string
	slots := map[string]int{}
	for _, m := range r.machines {
		m.record, _ = v.Machine(m.Name)
		if members, slots[m.Name] = append(members, m.Node), m.record.Slot; m.record.Cordoned {
			cordoned = append(cordoned, m.Name)
		}
		if m.Alive {
			report.Alive.Set(m.record.Slot)
			if speakerChanges {
				report.Relay = m.Node
			}
		}
	}
	r.tally.SetSlots(slots)
	r.tally.SetDraining(cordoned)
	r.tally.SetMembers(members)
	for _, g := range v.FeedGoals() {
		for _, m := range r.machines {
			if m.Alive {
				follow(m, g)
			}
		}
		counts, _ := r.tally.Count(g, c.now)
		report.Apps = append(report.Apps, counts)
	}
	_, _, err := r.leader.CellReport(v, report, c.now)
	c.must(err)
}

func (c *cluster) snapshot(v raftfsm.View) []byte {
	var b bytes.Buffer
	c.must(v.WriteSnapshot(&b))
	return b.Bytes()
}

func (c *cluster) restoreHome(backup []byte) {
	home := c.home()
	v, err := home.fsm.View().Restored(bytes.NewReader(backup), c.now, "user")
	c.must(err)
	c.must(home.fsm.Restore(io.NopCloser(bytes.NewReader(c.snapshot(v)))))
	c.elect(home)
	c.active = true
}
