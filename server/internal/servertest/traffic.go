package servertest

import (
	"cmp"
	"math"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/rollout/traffic"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

const servingTick = 500 * time.Millisecond

// Serving is the regions us, eu and ap in virtual time. Each has four machines that follow the goals of the app web and
// count its requests.
type Serving struct {
	*ServingRegion // the app's home
	Regions        []*ServingRegion
	Requests       int64 // of a machine in one tick
	Probes         int64 // further requests for the health path
	NoTraffic      bool  // machines report no traffic
	// Faults says how the artifact with a name behaves on a machine. Other artifacts work.
	Faults map[string]func(region, machine string) Fault

	names map[starling.Digest]string
}

// ServingRegion is one region of Serving.
type ServingRegion struct {
	*Bench
	Name     string
	Term     *replica.Term
	Cut      bool // from the other regions
	machines []*servingMachine
}

// Fault is how a release misbehaves on a machine.
type Fault struct {
	ErrorRate               float64
	Crashed, Failed, Ailing bool
	Reason                  string               // of Failed and Ailing; empty: "out of memory"
	Cause                   starling.Cause       // the code of Reason
	Parts                   starling.ReasonParts // of Reason
	Previous                bool                 // as in MachineReport
	Stays                   bool                 // the switch to the next release does not finish
	Machine                 starling.NodeFault   // the cause of Failed
	Down                    bool                 // the machine is awaited again
	Stability               starling.Stability
}

type servingMachine struct {
	name    string
	meter   *traffic.Meter
	running starling.Goal
	stage   starling.Stage
}

// NewServing applies an app with two waves and a traffic block, after change. configure may be nil.
func NewServing(t testing.TB, configure func(*server.Config), change func(*starling.Strategy)) *Serving {
	s := &Serving{Requests: 100, Faults: map[string]func(string, string) Fault{}, names: map[starling.Digest]string{}}
	for _, name := range []string{"us", "eu", "ap"} {
		nodes := MachineNodes(name, 4)
		r := &ServingRegion{Name: name, Bench: NewBench(t, name, func(c *server.Config) {
			c.Regions = map[string][]string{"us": {"s1.us:7471"}, "eu": {"s1.eu:7471"}, "ap": {"s1.ap:7471"}}
			if delete(c.Regions, name); configure != nil {
				configure(c)
			}
		}, append(nodes, Node(name, "c1", starling.RoleCache))...)}
		for _, n := range nodes {
			r.machines = append(r.machines, &servingMachine{name: n.Name, meter: traffic.NewMeter(r.Clock.Now())})
		}
		if _, err := r.Server.Replica.Random(1024 * len(s.Regions)); err != nil { // all benches have the same seed, but IDs must differ
			t.Fatal(err)
		}
		r.Term = r.Elect()
		s.Regions = append(s.Regions, r)
	}
	s.ServingRegion = s.Regions[0]
	s.App("web", func(a *starling.App) {
		d := &a.Deploy
		d.Run, d.Port = []string{"./web"}, 8080
		d.Switch, d.Proxy = starling.SwitchProxy, &starling.Proxy{Protocol: starling.ProxyHTTP}
		d.Strategy.Waves, d.Strategy.Traffic = []string{"50%", "100%"}, &starling.TrafficAnalysis{}
		change(&d.Strategy)
	})
	s.For(time.Second)
	return s
}

// Reelect replaces a region's leader.
func (r *ServingRegion) Reelect() {
	r.Depose()
	r.Term = r.Elect()
}

// Edit changes the app's spec.
func (s *Serving) Edit(change func(*starling.DeploySpec)) {
	s.T.Helper()
	stored, _ := s.FSM.View().App("web")
	s.App("web", func(a *starling.App) { *a = *stored; change(&a.Deploy) })
}

// Break gives an artifact the same fault on every machine.
func (s *Serving) Break(name string, f Fault) {
	s.Faults[name] = func(string, string) Fault { return f }
}

// Begin submits a new artifact. The deployment has the same name.
func (s *Serving) Begin(name string) {
	s.T.Helper()
	artifact := s.Artifact(name)
	s.names[artifact] = name
	s.Submit(name, "web", artifact, "us", "eu", "ap")
}

// Await runs until a deployment is in a phase.
func (s *Serving) Await(id string, want starling.Phase) *starling.Deployment {
	s.T.Helper()
	s.Until(5*time.Minute, func() bool { p := s.Deployment(id).Phase; return p == want || p.Terminal() })
	WantPhase(s.T, s.Deployment(id), want)
	return s.Deployment(id)
}

// Release deploys new artifacts one after the other.
func (s *Serving) Release(names ...string) {
	s.T.Helper()
	for _, name := range names {
		s.Begin(name)
		s.Await(name, starling.PhaseSucceeded)
	}
}

// Running counts the machines that run an artifact.
func (s *Serving) Running(name string) (n int) {
	for _, r := range s.Regions {
		for _, m := range r.machines {
			if s.names[m.running.Artifact] == name {
				n++
			}
		}
	}
	return n
}

// Events returns the details of a region's events of one type.
func (r *ServingRegion) Events(kind string) (details []string) {
	events, _ := r.FSM.View().EventsAfter(0, 0, math.MaxInt)
	for _, e := range events {
		if e.Type == kind {
			details = append(details, e.Detail)
		}
	}
	return details
}

// For runs for a time.
func (s *Serving) For(d time.Duration) { s.Until(d, func() bool { return false }) }

// Until runs until done, and reports whether that was within the limit.
func (s *Serving) Until(limit time.Duration, done func() bool) bool {
	for ; limit > 0 && !done(); limit -= servingTick {
		for _, r := range s.Regions {
			r.Clock.Advance(servingTick)
		}
		for _, r := range s.Regions {
			s.tick(r)
		}
	}
	return done()
}

// tick submits the reverts of the previous tick first, so that a test can act between a decision and its commit.
func (s *Serving) tick(r *ServingRegion) {
	if err := r.Server.Deploy.RevertWatched(s.T.Context(), r.Term); err != nil {
		s.T.Fatal(err)
	}
	for _, from := range s.Regions {
		if from != r && !from.Cut && !r.Cut {
			r.receive(from)
		}
	}
	if g, ok := r.FSM.View().Goal("web"); ok && !g.Artifact.IsZero() {
		r.Place(r.Term, g.Artifact)
		var reports []starling.MachineReport
		for _, m := range r.machines {
			reports = append(reports, s.serve(r, m, g.In(r.Name)))
		}
		r.Say(r.Term, reports...)
	}
	r.Look(r.Term)
}

func (r *ServingRegion) receive(from *ServingRegion) {
	v, now, cursor := from.FSM.View(), r.Term.Now(), r.FSM.View().MirrorIndex(from.Name)
	batch := from.Term.State.Batch(v, cursor)
	batch.Directory.Ailments = from.Term.State.ToldAilments(v, now)
	if _, worth := r.Term.State.Learn(batch, cursor, now); worth {
		r.Must(raftfsm.TypeMirror, raftfsm.Mirror{Batch: batch.Mirror})
	}
	if err := r.Term.State.RegionReports(r.FSM.View(), from.Term.State.ReportsFor(v, r.Name, now), now); err != nil {
		r.T.Fatal(err)
	}
}

func (s *Serving) faultOf(r *ServingRegion, m *servingMachine) Fault {
	if fault := s.Faults[s.names[m.running.Artifact]]; fault != nil {
		return fault(r.Name, m.name)
	}
	return Fault{}
}

func (s *Serving) serve(r *ServingRegion, m *servingMachine, g *starling.Goal) starling.MachineReport {
	report := starling.MachineReport{Node: m.name, App: "web", State: starling.MachineStaged, Leaving: g.Stopped()}
	activating := g.Stage.AtLeast(starling.StageActivate)
	if activating && m.stage != g.Stage {
		m.meter.BeginRollout()
	}
	if m.stage = g.Stage; s.faultOf(r, m).Stays && m.running.Artifact != g.Artifact {
		report.State = starling.MachineActivating
	} else if Due(g, r.Name, m.name) {
		m.running, report.State = *g, starling.MachineHealthy
		m.meter.Run(g.Deployment)
	}
	if m.running.Stopped() {
		return report
	}
	f := s.faultOf(r, m)
	report.Running, report.RunningDeployment = m.running.Artifact, m.running.Deployment
	if report.Ailing = f.Ailing; f.Failed || f.Ailing {
		report.Reason, report.Cause, report.Previous = cmp.Or(f.Reason, "out of memory"), f.Cause, f.Previous
		report.Parts = f.Parts
	}
	if f.Failed && report.State == starling.MachineHealthy {
		report.State, report.Fault = starling.MachineFailed, f.Machine
	}
	if report.State == starling.MachineHealthy && f.Down {
		report.State = starling.MachineActivating
	}
	if m.running.Generation == g.Generation {
		report.Stability = f.Stability
	} else if f.Ailing {
		if report.Stability.Excused = 1; !Due(g, r.Name, m.name) {
			report.Stability.Earlier.Unhealthy = 1
		}
	}
	failed := int64(f.ErrorRate * float64(s.Requests))
	counts := starling.TrafficCounts{Requests: s.Requests, Errors: failed, Latency: []int64{0, s.Requests - failed}, Probes: s.Probes, LoggedProbes: s.Probes}
	m.meter.Add(m.running.Deployment, counts, r.Clock.Now())
	if !s.NoTraffic {
		report.Traffic = m.meter.Report(r.Clock.Now(), f.Crashed)
	}
	return report
}
