package appstate_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// machine performs effects on a simulated disk and process, in random order. They are the source of truth for all checks.
type machine struct {
	rng     *rand.Rand
	now     time.Time
	servers servers
	role    string
	told    appstate.Standing

	record      appstate.Record // on disk
	files       map[starling.Digest]bool
	process     *starling.Goal // nil: none
	unhealthy   bool
	disk        *appstate.Problem        // nil: it accepts writes
	lostSecrets map[starling.Digest]bool // these releases cannot start again
	stable      bool                     // no random restarts or errors

	agent
	history

	trace     []any
	violation string
	reached   map[string]int
}

// agent is what a restart loses.
type agent struct {
	state      *appstate.State // nil: the app is unknown
	tasks      []*task
	current    *starling.Goal // as the drivers know it
	supervised bool           // the process has been adopted or started
	verified   map[starling.Digest]bool
	untried    *starling.Goal // kept after an interruption
	rejected   *starling.Goal // it ran when a revert or rollback to another artifact became due
	owedRevert *starling.Goal // accepted, and not yet attempted
}

// task is an effect that awaits its answer.
type task struct {
	effect    appstate.Effect
	cancelled bool
	undo      bool                // see Cancel.PreviousWanted
	goesBack  bool                // it activates the accepted revert or rollback
	failure   starling.Generation // that a Save makes durable
}

func pending[E appstate.Effect](m *machine) (e E, t *task) {
	for _, t := range m.tasks {
		if e, ok := t.effect.(E); ok {
			return e, t
		}
	}
	return e, nil
}

func busy[E appstate.Effect](m *machine) bool {
	_, t := pending[E](m)
	return t != nil
}

func cancel[E appstate.Effect](m *machine) {
	if _, t := pending[E](m); t != nil {
		t.cancelled = true
	}
}

func (m *machine) switching() bool { return busy[appstate.Activate](m) || busy[appstate.Stop](m) }

func (m *machine) oneIn(n int) bool { return !m.stable && m.rng.IntN(n) == 0 }

func (m *machine) node() starling.Node {
	return starling.Node{Name: "m1", Region: "us", Roles: []starling.Role{starling.RoleMachine}, Tags: map[string]string{"role": m.role}}
}

func (m *machine) start(rec appstate.Record, unsaved bool) {
	m.agent = agent{state: appstate.New(rec, m.node(), unsaved), verified: map[starling.Digest]bool{}}
}

// restart kills the agent, and sometimes the host. Each task in progress has either taken effect or not.
func (m *machine) restart() {
	m.note("restart")
	for _, t := range m.tasks {
		if m.oneIn(2) {
			m.perform(t)
		}
	}
	if m.oneIn(2) {
		m.process = nil
	}
	var rec appstate.Record
	data, err := json.Marshal(m.record)
	m.require(errors.Join(err, json.Unmarshal(data, &rec)) == nil, "the record can be stored")
	maps.DeleteFunc(m.files, func(d starling.Digest, _ bool) bool { return !rec.Holds(d) })
	lost := slices.DeleteFunc(rec.Kept(), func(d starling.Digest) bool { return m.files[d] })
	for _, d := range lost {
		rec.Discard(d)
	}
	m.failed, m.accepted = m.savedFailure, rec.Goal
	m.start(rec, len(lost) > 0)
	m.step(appstate.Reconcile{})
}

// offer delivers a goal with the machine's standing.
func (m *machine) offer(g *starling.Goal) {
	if m.told.Drained {
		m.step(m.told)
	}
	e := appstate.Offered{Goal: g, Standing: m.told}
	if m.state == nil && e.Concerns(new(m.node())) {
		m.start(appstate.NewRecord(), false)
	}
	m.step(e)
	m.step(m.told)
}

func (m *machine) observe() {
	var o appstate.Observation
	if m.disk != nil {
		o.Disk = m.disk.Disk
	}
	switch {
	case m.process == nil, !m.supervised:
	case m.unhealthy:
		o.Health, o.Remark, o.Cause = appstate.Down, starling.HealthTimeoutText, starling.CauseCheckTimeout
	default:
		o.Health = appstate.Up
	}
	m.state.Observe(o)
}

func (m *machine) step(ev appstate.Event) {
	if m.state == nil {
		return
	}
	m.observe()
	effects := m.state.Step(m.now, ev)
	if len(effects) > 0 {
		m.trace = append(m.trace, ev)
	}
	m.noteGoal()
	for _, e := range effects {
		m.trace = append(m.trace, e)
		m.checkEffect(e)
		if m.begin(e); m.oneIn(200) {
			m.reached[fmt.Sprintf("restart after %T", e)]++
			m.restart()
			return
		}
	}
	if _, t := pending[appstate.Verify](m); t != nil { // as in the agent, it is answered before any other event
		m.finish(t)
	} else if m.accepted != nil {
		m.reached[string(m.state.Phase())]++
		m.checkState()
	}
}

func (m *machine) begin(effect appstate.Effect) {
	switch e := effect.(type) {
	case appstate.Log, appstate.Publish, appstate.Measure:
	case appstate.Cancel:
		if _, t := pending[appstate.Activate](m); t != nil && !t.cancelled {
			t.cancelled, t.undo = true, e.PreviousWanted
			m.require(!t.undo || m.wants(m.accepted) && m.accepted.Artifact == m.current.Artifact, noReturn)
		}
	case appstate.Activate:
		m.tasks = append(m.tasks, &task{effect: e, goesBack: urgent(e.Goal) && e.Goal.Generation == m.accepted.Generation})
	case appstate.CancelDownload:
		cancel[appstate.Download](m)
	case appstate.CancelImageCheck:
		cancel[appstate.CheckImage](m)
	case appstate.Adopt:
		m.current = e.Goal
	case appstate.Forget:
		m.agent, m.accepted = agent{}, nil
	case appstate.Download:
		m.tasks = append(m.tasks, &task{effect: e})
		if remove := (appstate.Remove{Artifact: e.Recycle}); !e.Recycle.IsZero() {
			m.checkEffect(remove)
			m.begin(remove)
		}
	default:
		m.tasks = append(m.tasks, &task{effect: e, failure: m.failed})
	}
}

// finish completes a task, and answers it unless the agent restarts meanwhile.
func (m *machine) finish(t *task) {
	state, answers := m.state, m.perform(t)
	if len(answers) > 0 {
		m.tasks = slices.DeleteFunc(m.tasks, func(other *task) bool { return other == t })
	}
	for _, answer := range answers {
		if m.state == state {
			m.step(answer)
		}
	}
}

func answer(events ...appstate.Event) []appstate.Event { return events }

// perform returns no answer if the task goes on.
func (m *machine) perform(t *task) []appstate.Event {
	switch e := t.effect.(type) {
	case appstate.Save:
		if m.saveFailed = m.disk != nil; !m.saveFailed {
			m.record, m.savedFailure = e.Record, t.failure
		}
		return answer(appstate.Saved{Problem: m.disk})
	case appstate.Verify:
		m.verified[e.Goal.Artifact] = defectOf(e.Goal) != forged
		return answer(appstate.Verified{Problem: problemIf(e.Goal, forged)})
	case appstate.Download:
		return m.download(e.Goal, t.cancelled)
	case appstate.CheckImage:
		return answer(appstate.ImageChecked{Problem: cmp.Or(m.diskError(e.Goal), problemIf(e.Goal, badImage)), Interrupted: t.cancelled})
	case appstate.Restore:
		return answer(m.restore(e.Running))
	case appstate.Activate:
		return m.activate(e, t)
	case appstate.Stop:
		m.process, m.current = nil, nil
		return answer(appstate.Switched{})
	case appstate.Remove:
		delete(m.files, e.Artifact)
		return answer(appstate.Removed{Artifact: e.Artifact})
	case appstate.Purge:
		if m.disk == nil {
			m.record, m.failed, m.savedFailure = appstate.Record{}, starling.Generation{}, starling.Generation{}
		}
		return answer(appstate.Purged{Problem: m.disk})
	case appstate.SetTimer:
		m.now = m.now.Add(e.After)
		return answer(appstate.TimerFired{})
	}
	panic(fmt.Sprintf("unknown effect %T", t.effect))
}

func problemIf(g *starling.Goal, d defect) *appstate.Problem {
	if defectOf(g) != d {
		return nil
	}
	if d == crashes {
		return &appstate.Problem{Text: starling.HealthTimeoutText, Cause: starling.CauseCheckTimeout}
	}
	return &appstate.Problem{Text: fmt.Sprint("defect ", d)}
}

// diskError returns the result of a write for a goal.
func (m *machine) diskError(g *starling.Goal) *appstate.Problem {
	if m.disk != nil {
		m.hindered[g.Generation] = true
	}
	return m.disk
}

func (m *machine) download(g *starling.Goal, cancelled bool) []appstate.Event {
	switch {
	case cancelled:
		return answer(appstate.DownloadEnded{})
	case m.disk != nil:
		return nil
	case m.oneIn(20):
		return answer(appstate.DownloadDeferred{}, appstate.Reconcile{})
	case defectOf(g) != wrongArch:
		m.files[g.Artifact] = true
	}
	return answer(appstate.Downloaded{Problem: problemIf(g, wrongArch)}, appstate.DownloadEnded{})
}

var errNoSecrets = &appstate.Problem{Text: "no secrets"}

func (m *machine) restore(g *starling.Goal) appstate.Restored {
	m.current, m.supervised = g, false
	switch {
	case m.oneIn(10):
		return appstate.Restored{Problem: &appstate.Problem{Text: "cannot list processes"}}
	case g != nil && !m.runs(g) && m.lostSecrets[g.Artifact]:
		m.process = nil
		return appstate.Restored{Problem: errNoSecrets, NotRunning: true}
	}
	m.process, m.supervised = g, true
	return appstate.Restored{Abandoned: g == nil}
}

func (m *machine) runs(g *starling.Goal) bool {
	return m.process != nil && m.process.Artifact == g.Artifact
}

func (m *machine) activate(e appstate.Activate, t *task) []appstate.Event {
	g, out := e.Goal, appstate.Switched{Running: m.current, Before: blame.Checks{PreviousFails: e.PreviousFails}}
	if t.cancelled && !m.oneIn(3) { // otherwise the cancellation came too late
		out.Problem, out.Interrupted = &appstate.Problem{Text: "cancelled"}, true
		if clientsLeft := m.process != nil && m.current != nil && m.files[g.Artifact] && !m.lostSecrets[g.Artifact] && !m.oneIn(2); clientsLeft && !t.undo {
			m.require(e.RejectsPrevious || !t.goesBack, noReturn)
			if e.RejectsPrevious {
				m.require(defectOf(g) == sound, "only a release that has succeeded stays without its trial")
				m.process, m.current, m.untried, out.Running = g, g, g, g
			}
		}
		return answer(out)
	}
	if m.owedRevert != nil && g.Generation.Compare(m.owedRevert.Generation) >= 0 {
		m.owedRevert = nil
	}
	switch {
	case !m.files[g.Artifact]:
		out.Problem, out.Interrupted = &appstate.Problem{Text: "no files"}, true
		return answer(out)
	case m.diskError(g) != nil:
		out.Problem, out.Before.Disk = m.disk, m.disk.Disk
	case m.lostSecrets[g.Artifact]:
		out.Problem = errNoSecrets
	case defectOf(g) == crashes:
		out.Problem, out.Started, out.StoppedFirst = problemIf(g, crashes), true, m.oneIn(2)
		if out.StoppedFirst && m.process != nil && m.oneIn(3) { // the previous release does not start again
			m.process, out.After.PreviousFails = nil, true
		}
		m.noteCrash(g, out)
	default:
		m.process, m.current, m.supervised, m.unhealthy = g, g, true, false
		out.Running, out.Started, m.untried = g, true, nil
	}
	return answer(out)
}
