package due_test

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/schedule/due"
)

type fataler interface{ Fatalf(string, ...any) }

// region is a real state machine with a leader's planner.
type region struct {
	t       fataler
	fsm     *raftfsm.FSM
	planner *due.Planner
	now     time.Time
	index   uint64
}

var files = starling.DigestOf([]byte("files"))

func newRegion(t fataler, now time.Time) *region {
	r := &region{t: t, fsm: raftfsm.New("us"), planner: &due.Planner{}, now: now}
	r.must(raftfsm.TypeArtifactRegister, raftfsm.ArtifactRegister{Artifact: starling.Artifact{Digest: files, Bytes: 1}})
	return r
}

func (r *region) try(kind raftfsm.Type, payload any) error {
	cmd, err := raftfsm.NewCommand(kind, r.now, "ann", payload)
	if err != nil {
		return err
	}
	data, err := raftfsm.Encode([]raftfsm.Command{cmd})
	if err != nil {
		return err
	}
	r.index++
	return r.fsm.Apply(&raft.Log{Index: r.index, Type: raft.LogCommand, Data: data}).([]raftfsm.Result)[0].Err
}

func (r *region) must(kind raftfsm.Type, payload any) {
	if err := r.try(kind, payload); err != nil {
		r.t.Fatalf("%s: %v", kind, err)
	}
}

// release deploys an app with one job, or with none if its schedule is empty.
func (r *region) release(name, schedule string) {
	app := starling.App{Name: name, Deploy: starling.DeploySpec{Run: []string{"./web"}}}
	if schedule != "" {
		app.Deploy.Jobs = map[string]starling.ScheduledJob{"tick": {Schedule: schedule, TimeZone: "Europe/Berlin", Run: []string{"./tick"}, Timeout: starling.Duration(3 * time.Minute)}}
	}
	app.SetDefaults()
	r.must(raftfsm.TypeAppApply, raftfsm.AppApply{App: app})
	r.rollOut(raftfsm.Submit{App: name, Artifact: files})
}

func (r *region) rollOut(s raftfsm.Submit) {
	s.ID = fmt.Sprint("d", r.index)
	r.must(raftfsm.TypeSubmit, s)
	r.must(raftfsm.TypeStart, raftfsm.Start{ID: s.ID})
	r.must(raftfsm.TypePlaced, raftfsm.Placed{ID: s.ID, Placing: starling.Placing{Name: "us", Placed: true}})
	phases := []starling.Phase{starling.PhaseReplicating, starling.PhaseStaging, starling.PhaseRollingOut, starling.PhaseSucceeded}
	for i := range phases[1:] {
		r.must(raftfsm.TypeAdvance, raftfsm.Advance{ID: s.ID, From: phases[i], To: phases[i+1]})
	}
}

func (r *region) commit(changes ...raftfsm.ScheduleChange) {
	for batch := range slices.Chunk(changes, raftfsm.MaxScheduleChanges) {
		r.must(raftfsm.TypeSchedulesUpdate, raftfsm.SchedulesUpdate{Changes: batch})
	}
}

// plan commits the bookkeeping, and returns the runs to start.
func (r *region) plan() []due.Start {
	for {
		plan := r.planner.Plan(r.fsm.View(), r.now)
		if r.commit(plan.Changes...); len(plan.Changes) == 0 {
			return plan.Starts
		}
	}
}

// runAll runs what is due, with one result.
func (r *region) runAll(state starling.JobRunState) {
	var changes []raftfsm.ScheduleChange
	for _, s := range r.plan() {
		changes = append(changes, raftfsm.ScheduleChange{Add: s.On("us", "m1", "d")})
	}
	r.commit(changes...)
	changes = nil
	for _, run := range r.fsm.View().OpenRuns() {
		changes = append(changes, raftfsm.ScheduleChange{Update: due.Update(run, due.Answer{Outcome: &starling.JobRun{State: state}}, r.now)})
	}
	r.commit(changes...)
}

// elect replaces the leader by one that has only a snapshot.
func (r *region) elect() {
	var snapshot bytes.Buffer
	if err := r.fsm.View().WriteSnapshot(&snapshot); err != nil {
		r.t.Fatalf("%v", err)
	}
	r.fsm, r.planner = raftfsm.New("us"), &due.Planner{}
	if err := r.fsm.Restore(io.NopCloser(&snapshot)); err != nil {
		r.t.Fatalf("%v", err)
	}
}

func (r *region) runs() []*starling.JobRun { return r.fsm.View().JobRuns("shop", "tick", 1000) }

// execution is what a machine knows of a run.
type execution struct {
	machine string
	until   time.Time
	state   starling.JobRunState // once it has ended
}

// Leaders change, commit late or twice, and are absent. Machines are cut off and reboot. All that happens while clocks go back.
func TestEachMinuteHasOneRecordAndRunsNeverOverlap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		began := time.Date(2027, 10, 31, 0, 50, 30, 0, time.UTC)
		r := newRegion(t, began)
		r.release("shop", "* * * * *")
		r.plan()
		executed, cutOff := map[string]*execution{}, map[string]time.Time{}
		var proposed []raftfsm.ScheduleChange
		machine := rapid.SampledFrom([]string{"m1", "m2"})
		follow := func(run *starling.JobRun, length time.Duration) {
			answer := due.Answer{SilentSince: cutOff[run.Machine]}
			if e := executed[run.ID]; answer.SilentSince.IsZero() {
				if e == nil && !due.MayStart(run, r.now) {
					e = &execution{run.Machine, r.now, starling.JobMissed}
				} else if e == nil {
					for id, other := range executed {
						if other.until.After(r.now) {
							t.Fatalf("run %s overlaps with %s", run.ID, id)
						}
					}
					e = &execution{run.Machine, r.now.Add(min(length, run.Timeout.D())), starling.JobSucceeded}
				}
				if executed[run.ID], answer.Outcome = e, (&starling.JobRun{State: starling.JobRunning}); e.machine != run.Machine {
					t.Fatalf("run %s was given to two machines", run.ID)
				} else if !e.until.After(r.now) {
					answer.Outcome.State = e.state
				}
			}
			if next := due.Update(run, answer, r.now); next != nil {
				r.commit(raftfsm.ScheduleChange{Update: next})
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"time passes": func(t *rapid.T) {
				if r.now.Sub(began) < time.Hour {
					r.now = r.now.Add(rapid.SampledFrom([]time.Duration{time.Second, 20 * time.Second, 45 * time.Second, 4 * time.Minute}).Draw(t, "time"))
				}
			},
			"the leader plans": func(t *rapid.T) {
				for _, s := range r.plan() {
					proposed = append(proposed, raftfsm.ScheduleChange{Add: s.On("us", machine.Draw(t, "machine"), "d")})
					if rapid.IntRange(0, 3).Draw(t, "delay") > 0 {
						r.commit(proposed[len(proposed)-1])
					}
				}
			},
			"old proposals arrive": func(*rapid.T) { r.commit(proposed...) },
			"the leader asks": func(t *rapid.T) {
				for _, run := range r.fsm.View().OpenRuns() {
					follow(run, rapid.SampledFrom([]time.Duration{0, 70 * time.Second, time.Hour}).Draw(t, "length"))
				}
			},
			"a person starts it": func(t *rapid.T) {
				rel, _ := r.fsm.View().Release("shop")
				start := due.Start{App: "shop", Name: "tick", Due: r.now, Release: rel}
				_ = r.try(raftfsm.TypeJobStart, raftfsm.JobStart{Run: *start.On("us", machine.Draw(t, "machine"), "d")})
			},
			"an election":  func(*rapid.T) { r.elect() },
			"a deployment": func(*rapid.T) { r.release("shop", "* * * * *") },
			"a link changes": func(t *rapid.T) {
				if m := machine.Draw(t, "machine"); cutOff[m].IsZero() {
					cutOff[m] = r.now
				} else {
					delete(cutOff, m)
				}
			},
			"a machine reboots": func(t *rapid.T) {
				for _, e := range executed {
					if e.until.After(r.now) {
						e.until, e.state = r.now, starling.JobLost
					}
				}
			},
		})
		clear(cutOff)
		for range 2 {
			r.now = r.now.Add(5 * time.Minute)
			for _, run := range r.fsm.View().OpenRuns() {
				follow(run, 0)
			}
		}
		r.plan()
		recorded := map[string]starling.JobRunState{}
		for _, run := range r.runs() {
			want := starling.JobMissed
			if e := executed[run.ID]; e != nil {
				want = e.state
			}
			if recorded[run.ID] = run.State; run.Open() || run.State != want && run.State != starling.JobLost {
				t.Fatalf("%+v is %s on its machine", run, want)
			}
		}
		for minute := began.Add(30 * time.Second); minute.Before(r.now.Add(-time.Minute)) && len(recorded) < starling.MaxJobRunsKept; minute = minute.Add(time.Minute) {
			if recorded[starling.JobRunID(minute, false)] == "" {
				t.Fatalf("%s has no record among %v", minute, slices.Sorted(maps.Keys(recorded)))
			}
		}
	})
}

var noon = time.Date(2027, 1, 9, 12, 0, 30, 0, time.UTC)

func TestANewHomeStartsNothingThatWasDueBefore(t *testing.T) {
	old := newRegion(t, noon)
	old.release("shop", "0 * * * *")
	old.plan()
	old.now = noon.Add(time.Hour) // the run of 13:00 is due, and the earlier home may have started it
	if plan := old.planner.Plan(old.fsm.View(), old.now); len(plan.Starts) != 1 || !plan.Wake.Equal(plan.Starts[0].Due) {
		t.Fatalf("%+v", plan)
	}
	old.must(raftfsm.TypeVote, raftfsm.Vote{Lost: "us", Epoch: 64, Candidate: "us", Regions: []string{"us"}})
	old.must(raftfsm.TypeTakeover, raftfsm.Takeover{From: "us", Epoch: 64, Votes: []string{"us"}})
	if starts := old.plan(); len(starts) > 0 {
		t.Errorf("the new epoch starts %+v", starts)
	}
	if old.now = old.now.Add(time.Hour); len(old.plan()) != 1 {
		t.Error("the job does not go on")
	}
}

func TestOnlyASettledHomeRunsJobs(t *testing.T) {
	r := newRegion(t, noon)
	r.release("shop", "* * * * *")
	home, _ := r.fsm.View().App("shop")
	elsewhere, moving := *home, *home
	elsewhere.Home, moving.Upkeep.Move.To = "eu", "eu"
	for name, app := range map[string]*starling.App{"at home": home, "elsewhere": &elsewhere, "moving": &moving} {
		if rel, _ := due.Released(r.fsm.View(), app); (rel != nil) != (app == home) {
			t.Errorf("%s: jobs run: %v", name, rel != nil)
		}
	}
}

func TestASilentRunStaysOpenForItsTimeout(t *testing.T) {
	r := newRegion(t, noon)
	r.release("shop", "* * * * *")
	r.plan()
	r.now = r.now.Add(time.Minute)
	r.commit(raftfsm.ScheduleChange{Add: r.plan()[0].On("us", "m1", "d")})
	run := *r.runs()[0]
	run.Timeout = starling.Duration(10 * time.Hour)
	for after, open := range map[time.Duration]bool{10 * time.Hour: true, 11 * time.Hour: false} {
		if next := due.Update(&run, due.Answer{}, r.now.Add(after)); (next == nil || next.Open()) != open {
			t.Errorf("after %s: %+v", after, next)
		}
	}
}

func TestJobsFollowTheRelease(t *testing.T) {
	r := newRegion(t, noon)
	r.release("shop", "* * * * *")
	for _, step := range []struct {
		name   string
		change func()
		runs   int
	}{
		{"deployed", func() {}, 1},
		{"stopped", func() { r.rollOut(raftfsm.Submit{App: "shop", Order: starling.OrderStop}) }, 1},
		{"started", func() { r.rollOut(raftfsm.Submit{App: "shop", Order: starling.OrderStart}) }, 2},
		{"removed", func() { r.release("shop", "") }, 2},
		{"a week later", func() { r.now = r.now.Add(7 * 24 * time.Hour) }, 0},
	} {
		step.change()
		r.plan()
		r.now = r.now.Add(time.Minute)
		if r.runAll(starling.JobSucceeded); len(r.runs()) != step.runs {
			t.Errorf("%s: %d runs, want %d", step.name, len(r.runs()), step.runs)
		}
	}
}

func TestALateRunStartsOnlyWithinItsWindow(t *testing.T) {
	r := newRegion(t, noon)
	r.release("shop", "0 * * * *")
	r.plan()
	r.now = noon.Truncate(time.Hour).Add(time.Hour + starling.JobStartWindow - 1)
	r.planner.Obstructed(&r.plan()[0], "no machine")
	r.now = r.now.Add(1)
	if len(r.plan()) > 0 || len(r.runs()) != 1 || r.runs()[0].Problem() != "run 20270109T130000Z of job tick was missed: no machine" {
		t.Errorf("%+v", r.runs())
	}
}

func TestAJobThatKeepsFailingIsReportedOnceAnHour(t *testing.T) {
	r := newRegion(t, noon)
	r.release("shop", "*/20 * * * *")
	r.plan()
	for _, result := range "FFFFSF" {
		r.now = r.now.Add(20 * time.Minute)
		r.runAll(map[rune]starling.JobRunState{'F': starling.JobFailed, 'S': starling.JobSucceeded}[result])
	}
	var at []string
	events, _ := r.fsm.View().EventsAfter(0, 0, 1000)
	for _, e := range events {
		if e.Type == starling.EventJobFailed {
			at = append(at, e.At.Format("15:04"))
		}
	}
	if got := strings.Join(at, " "); got != "12:20 13:20 14:00" {
		t.Errorf("reported at %s", got)
	}
}

func TestTheHistoryIsBounded(t *testing.T) {
	r := newRegion(t, noon)
	r.release("shop", "* * * * *")
	r.plan()
	r.now = r.now.Add(48 * time.Hour)
	if r.runAll(starling.JobSucceeded); len(r.runs()) != starling.MaxJobRunsKept || r.runs()[0].State != starling.JobSucceeded {
		t.Errorf("%d runs, the last %+v", len(r.runs()), r.runs()[0])
	}
	for i := range 999 {
		r.release(fmt.Sprint("app", i), "@daily")
	}
	r.plan()
	r.now = r.now.Add(time.Minute)
	if r.runAll(starling.JobSucceeded); len(r.runs()) != 50 {
		t.Errorf("%d runs are kept of one job among 1,000", len(r.runs()))
	}
}

// BenchmarkHourlyJobs measures the leader's work for 5,000 apps: a round in which nothing is due, and all runs of a full hour.
func BenchmarkHourlyJobs(b *testing.B) {
	r := newRegion(b, noon)
	for i := range 5000 {
		r.release(fmt.Sprint("app", i), "@hourly")
	}
	r.plan()
	b.Run("idle", func(b *testing.B) {
		for b.Loop() {
			r.plan()
		}
	})
	b.Run("hour", func(b *testing.B) {
		for b.Loop() {
			r.now = r.now.Add(time.Hour)
			r.runAll(starling.JobSucceeded)
		}
	})
}
