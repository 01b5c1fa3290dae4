package controlsim

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// machine runs what its region's goals say.
type machine struct {
	node
	w      *world
	region *region
	life   uint64
	server *server // that it asks for goals
	apps   map[string]*standing
	names  []string                       // of apps, in order of their first goal
	ran    map[string]starling.Generation // for the ledger; the machine does not read it
	seat   seat
}

// standing is where an app stands on a machine.
type standing struct {
	App
	goal   *starling.Goal         // the newest in the feed
	report starling.MachineReport // the last; lost in a crash
}

func (m *machine) later(d time.Duration, f func()) {
	life := m.life
	m.w.After(d, func() {
		if m.up && m.life == life {
			f()
		}
	})
}

// poll hears the goals from a server of the region, another one when that is gone. It may
// lag behind the last one.
func (m *machine) poll() {
	pause := m.w.Between(1500*time.Millisecond, 4*time.Second)
	if !m.w.busy() {
		pause = m.w.Between(5*time.Second, 10*time.Second)
	}
	m.later(pause, m.poll)
	life := m.life
	if m.server == nil || m.w.chance(25) {
		m.server = m.region.anyServer()
	}
	m.w.ask(&m.node, m.server, hopWithin, func(s *server, a reply) { a(s.feedFor(m), nil) }, func(got any, err error) {
		f, _ := got.(feed)
		if !m.up || m.life != life {
			return
		}
		if err != nil {
			m.server = nil
			return
		}
		for _, g := range f.goals {
			m.accept(g, appstate.Standing{Drained: slices.Contains(f.draining, plain(&m.node))})
		}
		m.sit(f)
	})
}

// accept offers a goal to its app.
func (m *machine) accept(g *starling.Goal, told appstate.Standing) {
	st := m.apps[g.App]
	if st == nil {
		self := starling.Node{Name: plain(&m.node), Region: m.region.name, Zone: "a", Roles: []starling.Role{starling.RoleMachine}, Tags: map[string]string{"role": "web"}}
		st = &standing{App: App{Node: self, Host: m}, goal: g}
		m.apps[g.App] = st
		m.names = append(m.names, g.App)
	}
	if g.Supersedes(st.goal) {
		st.goal = g
	} else if m.w.conf.Break == AnyGoal && st.goal.Supersedes(g) {
		st = &standing{App: App{Node: st.Node, Host: m}, goal: g}
		m.apps[g.App] = st
	}
	st.Offer(g, told)
}

// Now implements Host.
func (m *machine) Now() time.Time { return m.w.Wall() }

// Await implements Host.
func (m *machine) Await(work appstate.Effect, done func()) {
	switch work.(type) {
	case appstate.Download:
		m.later(m.w.Between(100*time.Millisecond, 8*time.Second), done)
	case appstate.Activate, appstate.Stop:
		m.later(m.w.Between(100*time.Millisecond, 2*time.Second), done)
	default:
		m.later(m.w.Between(time.Millisecond, 50*time.Millisecond), done)
	}
}

// Perform implements Host.
func (m *machine) Perform(work appstate.Effect) *appstate.Problem {
	switch work.(type) {
	case appstate.Download, appstate.Activate:
		if m.w.Rand.IntN(1000) < m.w.plan.machinesFail {
			return &appstate.Problem{Text: "chance"}
		}
	}
	switch e := work.(type) {
	case appstate.Activate:
		m.w.ran(m, e.Goal)
	case appstate.Adopt:
		m.w.ran(m, e.Goal)
	}
	return nil
}

// Report implements Host.
func (m *machine) Report(r starling.MachineReport) {
	st := m.apps[r.App]
	changed := r.State != st.report.State || r.Generation != st.report.Generation
	if st.report = r; changed {
		m.report()
	}
}

// report tells the speaker of the cell; a report may be
// held up and come after a later one.
func (m *machine) report() {
	var all []starling.MachineReport
	for _, name := range m.names {
		if r := m.apps[name].report; r.App != "" {
			all = append(all, r)
		}
	}
	if len(all) == 0 {
		return
	}
	m.w.After(m.w.late(), func() { m.reportToSpeaker(all) })
}

// reports repeats the last word now and then.
func (m *machine) reports() {
	if m.w.busy() {
		m.report()
	}
	m.later(m.w.Between(3*time.Second, 8*time.Second), m.reports)
}

func (m *machine) start() {
	m.up = true
	m.life++
	for _, name := range m.names {
		m.apps[name].report = starling.MachineReport{}
	}
	m.poll()
	m.reports()
	m.enlist()
	m.gossip()
	for _, name := range m.names {
		m.apps[name].Restart()
	}
}

func (m *machine) crash() {
	m.up, m.server = false, nil
	m.seat = seat{}
	m.life++
}
