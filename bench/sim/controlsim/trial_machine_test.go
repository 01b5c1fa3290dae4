package controlsim_test

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// The times of the agent's native driver, with the default health check.
const (
	healthyAfter    = 3 * time.Second
	healthDeadline  = 62 * time.Second
	steadyAfter     = 30 * time.Second // a process that has crashed is healthy again
	crashMemory     = 10 * time.Minute
	maxRestartPause = 30 * time.Second
	reportRefresh   = 15 * time.Second
	machineHookTime = time.Second
)

// supervisor is a machine whose processes can crash. It follows agent/activate.go and agent/driver/board.go.
type supervisor struct {
	*machine
	trial *trial

	service *service // nil: nothing has run yet, or a switch has stopped it
	change  *change  // the last one

	tickedAt, publishedAt time.Time
	published             appstate.Observation

	mayLookBroken bool // a proven release, a dependency or a hook has failed here since it was last healthy
}

// service is an accepted release, which is started again whenever it exits.
type service struct {
	goal       *starling.Goal
	release    release
	acceptedAt time.Time
	startedAt  time.Time // in the future while it waits for a restart
	crashes    []time.Time
	lastUptime time.Duration
	pause      time.Duration
}

// change is an activation.
type change struct {
	appstate.Activate
	release release
	beganAt time.Time

	startedAt time.Time // of the new process; zero during the pre hook
	stopped   *service  // the previous release, if it had to stop first
	knownDown bool      // it was unhealthy by then

	problem       *appstate.Problem
	failedAt      time.Time
	previousFails bool
	cancelled     bool
}

func (v *service) health(now time.Time) appstate.Observation {
	n := len(v.crashes)
	if now.Sub(v.startedAt) < healthyAfter {
		return appstate.Observation{Health: appstate.Down, Remark: map[bool]string{true: "exit status 1"}[n > 0]}
	}
	need := steadyAfter
	if n == 1 {
		need = min(need, 2*v.lastUptime)
	}
	for i := 1; i < n; i++ {
		need = max(need, 2*v.crashes[i].Sub(v.crashes[i-1]))
	}
	if n > 0 && now.Sub(v.crashes[n-1]) < need {
		remark := fmt.Sprintf("it is running again, but it has crashed %d times", n)
		return appstate.Observation{Health: appstate.Down, Remark: remark, Cause: starling.CauseRecovering}
	}
	return appstate.Observation{Health: appstate.Up}
}

// running returns the release that the machine keeps up, whether or not it works.
func (m *supervisor) running() release {
	if m.service == nil {
		return release{}
	}
	return m.service.release
}

func (m *supervisor) Observe() appstate.Observation {
	if m.service == nil {
		return appstate.Observation{}
	}
	return m.service.health(m.Now())
}

// tick ends the process if its time has come, and runs the agent's timers.
func (m *supervisor) tick() {
	now := m.Now()
	if v := m.service; v != nil && !now.Before(v.startedAt) {
		v.crashes = slices.DeleteFunc(v.crashes, func(at time.Time) bool { return now.Sub(at) > crashMemory })
		uptime := now.Sub(v.startedAt)
		if m.trial.age(v.release, uptime); m.trial.exits(v.release, uptime) {
			m.crash(v, uptime)
		}
	}
	if now.Sub(m.tickedAt) >= time.Second {
		m.tickedAt = now
		m.app.Tick()
	}
	if o := m.Observe(); !reflect.DeepEqual(o, m.published) || now.Sub(m.publishedAt) >= reportRefresh {
		m.published, m.publishedAt = o, now
		m.app.Publish()
	}
}

func (m *supervisor) crash(v *service, uptime time.Duration) {
	if uptime >= steadyAfter {
		v.pause = 0
	}
	v.pause = min(max(time.Second, 2*v.pause), maxRestartPause)
	v.crashes, v.lastUptime, v.startedAt = append(v.crashes, m.Now()), uptime, m.Now().Add(v.pause)
	if len(v.crashes) <= 2 {
		m.trial.logf("    %s: %s crashes", m.Name, v.release)
	}
	m.trial.noteExit(m, v.release)
	m.app.Crashed(v.goal)
}

func (m *supervisor) Await(work appstate.Effect, done func()) {
	e, ok := work.(appstate.Activate)
	if !ok {
		m.machine.Await(work, done)
		return
	}
	c := &change{Activate: e, release: m.trial.releaseOf(e.Goal.Artifact, &e.Goal.Deploy), beganAt: m.Now()}
	m.change = c
	m.trial.checkSwitch(m, c)
	m.tasks.add(func() bool { return c.cancelled || m.proceed(c) }, done)
}

// proceed advances an activation, and reports whether it has ended.
func (m *supervisor) proceed(c *change) bool {
	now, hooks := m.Now(), &c.Goal.Deploy.Hooks
	switch uptime := now.Sub(c.startedAt); {
	case c.problem != nil: // the previous release was started again
		c.previousFails = now.Sub(c.failedAt) >= healthDeadline
		return c.previousFails || m.Observe().Health == appstate.Up
	case c.startedAt.IsZero() && len(hooks.Pre) > 0 && now.Sub(c.beganAt) < machineHookTime:
	case c.startedAt.IsZero() && len(hooks.Pre) > 0 && m.hookFails(c, machinePre):
		c.problem = &appstate.Problem{Text: machinePre + ": exit status 1"}
		return true
	case c.startedAt.IsZero():
		if c.startedAt = now; m.trial.stopFirst {
			c.knownDown = m.Observe().Health != appstate.Up
			c.stopped, m.service = m.service, nil
		}
	case m.trial.exits(c.release, uptime):
		m.trial.logf("    %s: %s does not start", m.Name, c.release)
		m.trial.noteExit(m, c.release)
		return m.fail(c, "the process has exited: exit status 1")
	case uptime < healthyAfter:
	case len(hooks.Post) > 0 && m.hookFails(c, machinePost):
		return m.fail(c, machinePost+": exit status 1")
	default:
		return true
	}
	return false
}

func (m *supervisor) hookFails(c *change, hook string) bool {
	fails := m.trial.hookFails(hook, c.Goal.Deployment, c.Goal.IsRevert())
	m.mayLookBroken = m.mayLookBroken || fails
	return fails
}

// fail returns to the previous release, and reports whether it is known yet if that works.
func (m *supervisor) fail(c *change, text string) bool {
	c.problem, c.failedAt = &appstate.Problem{Text: text}, m.Now()
	if c.stopped != nil {
		m.start(c.stopped.goal, c.stopped.release, m.Now())
		return c.knownDown
	}
	if v := m.service; v != nil { // the agent tries a second copy
		c.previousFails = m.Observe().Health != appstate.Up || m.trial.exits(v.release, healthyAfter)
	}
	return true
}

func (m *supervisor) start(g *starling.Goal, r release, at time.Time) {
	m.service = &service{goal: g, release: r, startedAt: at}
}

func (m *supervisor) Perform(work appstate.Effect) *appstate.Problem {
	switch c := m.change; e := work.(type) {
	case appstate.Activate:
		if c.problem == nil {
			m.start(e.Goal, c.release, c.startedAt)
			m.service.acceptedAt = m.Now()
			m.trial.logf("    %s runs %s", m.Name, c.release)
			m.trial.noteStart(m, e.Goal)
		}
		return c.problem
	case appstate.Cancel:
		switch c.cancelled = true; {
		case c.stopped == nil, c.problem != nil:
		case c.RejectsPrevious && !e.PreviousWanted:
			m.start(c.Goal, c.release, c.startedAt)
		default:
			m.start(c.stopped.goal, c.stopped.release, m.Now())
		}
		return nil
	case appstate.Stop:
		m.service = nil
	}
	return m.machine.Perform(work)
}

func (m *supervisor) Conclude(result *appstate.Switched) {
	c := m.change
	result.Started, result.StoppedFirst = true, m.trial.stopFirst && !c.startedAt.IsZero()
	result.Before.PreviousFails, result.After.PreviousFails = c.PreviousFails, c.previousFails
	if c.problem != nil {
		result.Problem, result.Interrupted = c.problem, false
	} else if m.service != nil && m.service.goal == c.Goal {
		result.Running = c.Goal
	}
}
