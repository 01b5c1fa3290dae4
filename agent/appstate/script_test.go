package appstate_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// script passes the events of a test to a State. It answers only Save and Restore itself.
type script struct {
	*appstate.State
	t             *testing.T
	now           time.Time
	disk, restore *appstate.Problem // of those answers
	saved         appstate.Record
	effects       []appstate.Effect // of the last event
}

// newScript starts an agent with a record, to which it adds complete releases.
func newScript(t *testing.T, rec appstate.Record, held ...byte) *script {
	for _, n := range held {
		rec.Releases = append(rec.Releases, appstate.ReleaseRecord{Artifact: starling.Digest{n}, Complete: true})
	}
	return &script{State: appstate.New(rec, starling.Node{Name: "m1", Region: "us"}, false), t: t, now: time.Unix(1e9, 0), saved: rec}
}

// serving returns a machine on which g is healthy.
func serving(t *testing.T, g *starling.Goal, alsoHeld ...byte) *script {
	s := newScript(t, appstate.Record{Goal: g, Running: g}, append([]byte{g.Artifact[0]}, alsoHeld...)...)
	s.Observe(appstate.Observation{Health: appstate.Up})
	s.send(appstate.Reconcile{})
	return s
}

// goal returns a deployment that has reached all machines.
func goal(sequence, artifact, previous byte, changes ...func(*starling.Goal)) *starling.Goal {
	g := &starling.Goal{
		App: "web", Deployment: fmt.Sprint("d", sequence), Generation: starling.Generation{Epoch: 1, Sequence: uint64(sequence)},
		Artifact: starling.Digest{artifact}, Previous: starling.Digest{previous}, FollowsRelease: true,
		Stage: starling.StageActivate, Cutoff: starling.CutoffAll, Deadline: time.Unix(2e9, 0),
		Deploy: starling.DeploySpec{Run: []string{"./web"}, Keep: 9, Strategy: starling.Strategy{MaxFailed: "5%"}},
	}
	for _, change := range changes {
		change(g)
	}
	complete := appstate.WithDefaults(g)
	complete.Baseline = g.Baseline
	return complete
}

func asRollback(g *starling.Goal) { g.Priority, g.FollowsRelease = starling.MaxPriority, false }
func asRevert(g *starling.Goal)   { g.Priority, g.Deadline = starling.MaxPriority, time.Time{} }
func asStop(g *starling.Goal)     { g.Deploy.Targets = starling.StoppedTargets }
func asDeletion(g *starling.Goal) { g.Deploy.Targets, g.Deleted = starling.StoppedTargets, true }
func beforeWave(g *starling.Goal) { g.Stage, g.Cutoff = starling.StageFetch, 0 }
func withAuto(g *starling.Goal)   { g.Deploy.Strategy.MaxFailed = starling.MaxFailedAuto }
func elsewhere(g *starling.Goal)  { g.Deploy.Targets = "name == m2" }
func keepOne(g *starling.Goal)    { g.Deploy.Keep = 1 }
func asImage(g *starling.Goal)    { g.Deploy.Container = &starling.Container{} }
func withEnv(g *starling.Goal)    { g.Deploy.Env = map[string]string{"MODE": "other"} }

// selectingTargets selects the machine if it is a target, but not if it is to stop the app.
func selectingTargets(g *starling.Goal) {
	g.Cutoff, g.RankLimits = 0, map[string]starling.Rank{starling.PoolKey("us", "", "", false): starling.CutoffAll.Limit()}
}

func withBaseline(b *starling.Goal) func(*starling.Goal) {
	return func(g *starling.Goal) { g.Baseline = b }
}

func offer(g *starling.Goal) appstate.Event { return appstate.Offered{Goal: g} }

// send applies events, and describes the work that the last one starts. Every change of the record must be saved.
func (s *script) send(events ...appstate.Event) string {
	s.t.Helper()
	var work []string
	for _, ev := range events {
		s.effects = nil
		work = s.step(ev)
		if !reflect.DeepEqual(s.Record().Staged, s.saved.Staged) || fmt.Sprint(s.Record().Releases) != fmt.Sprint(s.saved.Releases) {
			s.t.Errorf("%T has changed the record without a Save", ev)
		}
	}
	return strings.Join(work, ", ")
}

func (s *script) step(ev appstate.Event) (work []string) {
	var answers []appstate.Event
	for _, effect := range s.Step(s.now, ev) {
		s.effects = append(s.effects, effect)
		switch e := effect.(type) {
		case appstate.Save:
			s.saved, answers = e.Record, append(answers, appstate.Saved{Problem: s.disk})
		case appstate.Restore:
			if answers = append(answers, appstate.Restored{Problem: s.restore}); e.Running != nil {
				work = append(work, fmt.Sprint("restore ", e.Running.Artifact[0]))
			}
		case appstate.Download:
			work = append(work, fmt.Sprint("download ", e.Goal.Artifact[0]))
		case appstate.Activate:
			work = append(work, fmt.Sprint("activate ", e.Goal.Artifact[0]))
		case appstate.Remove:
			work = append(work, fmt.Sprint("remove ", e.Artifact[0]))
		case appstate.Stop, appstate.Adopt, appstate.Cancel, appstate.CancelDownload:
			work = append(work, strings.ToLower(reflect.TypeOf(e).Name()))
		}
	}
	for _, answer := range answers {
		work = append(work, s.step(answer)...)
	}
	return work
}

// expect checks the work that an event starts.
func (s *script) expect(ev appstate.Event, want string) {
	s.t.Helper()
	if got := s.send(ev); got != want {
		s.t.Errorf("%T starts %q, want %q", ev, got, want)
	}
}

// ignores checks that an event has no effect.
func (s *script) ignores(ev appstate.Event) {
	s.t.Helper()
	if s.send(ev); len(s.effects) > 0 {
		s.t.Errorf("%T has the effects %+v", ev, s.effects)
	}
}

// logs checks that the last event has logged a text, in a message or its arguments.
func (s *script) logs(level appstate.Level, text string) {
	s.t.Helper()
	for _, effect := range s.effects {
		if e, ok := effect.(appstate.Log); ok && e.Level == level && strings.Contains(fmt.Sprint(e.Message, e.Args), text) {
			return
		}
	}
	s.t.Errorf("%q is not logged at level %d: %+v", text, level, s.effects)
}

func (s *script) tickAfter(d time.Duration) string {
	s.t.Helper()
	s.now = s.now.Add(d)
	return s.send(appstate.Tick{})
}

func (s *script) report() starling.MachineReport {
	r, _ := s.Status()
	return r
}

// emitted returns the first effect of a type that the last event had.
func emitted[E appstate.Effect](s *script) E {
	s.t.Helper()
	for _, effect := range s.effects {
		if e, ok := effect.(E); ok {
			return e
		}
	}
	s.t.Fatalf("no %s among %+v", reflect.TypeFor[E](), s.effects)
	return *new(E)
}

func same[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

var (
	errExited   = &appstate.Problem{Text: "exited", Cause: starling.CauseCrashed}
	errDiskFull = &appstate.Problem{Text: "write chunk: no space", Disk: starling.FaultDiskFull, Errno: "no space"}
	timingOut   = appstate.Observation{Health: appstate.Down, Remark: "timed out", Cause: starling.CauseCheckTimeout}
)
