package controlsim_test

import (
	"flag"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

var (
	trials     = flag.Uint64("trials", 25, "run TestTrials with this many seeds")
	firstTrial = flag.Uint64("first-trial", 1, "the first seed of TestTrials")
	trialSeed  = flag.Uint64("trial", 0, "run only this seed of TestTrials and print its trace")
)

const (
	actionsPerTrial = 12
	quietFor        = watchTime + 2*watchTolerance // without a log entry, things have settled
	settleWithin    = starling.DefaultDeadline + 15*time.Minute
	retryWithin     = 10 * time.Minute // a machine tries a goal again
)

// TestTrials deploys good and bad releases among crashes, failing hooks, outages and elections, and checks that the app
// returns to a release that works.
func TestTrials(t *testing.T) {
	testenv.Integration(t)
	if *trialSeed != 0 {
		s := runTrial(t, *trialSeed)
		t.Log("\n" + strings.Join(s.trace, "\n"))
		if len(s.faults) > 0 {
			t.Error(s.faults)
		}
		return
	}
	failed, reached, failing := map[string][]uint64{}, map[string]int{}, 0
	for i := range *trials {
		s := runTrial(t, *firstTrial+i)
		for _, kind := range s.faults {
			failed[kind] = append(failed[kind], s.seed)
		}
		failing += min(len(s.faults), 1)
		for name, n := range s.reached {
			reached[name] += min(n, 1)
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(failed)) {
		seeds := failed[kind]
		t.Errorf("%s: %d seeds; repeat with -trial %v", kind, len(seeds), seeds[:min(len(seeds), 10)])
	}
	t.Logf("%d of %d seeds failed; seeds that reached each situation: %v", failing, *trials, reached)
	for _, name := range situations() {
		if reached[name] == 0 {
			t.Errorf("no seed reached %q", name)
		}
	}
}

func TestTrialsAreDeterministic(t *testing.T) {
	if a, b := runTrial(t, 2), runTrial(t, 2); !slices.Equal(a.trace, b.trace) {
		t.Errorf("seed %d gave two different traces", a.seed)
	}
}

// situations lists what the seeds must reach between them.
func situations() []string {
	names := []string{
		"proven", "approval", "superseded commit", "postponed deployment", "failed hook", "failed hook in a rollback",
		"automatic rollback", "failed automatic rollback", "second automatic rollback", "proven release fails too",
		"crash during the next rollout", "crash of a paused canary", "rejection of a waiting release", "submission after a rejection",
	}
	for _, a := range (&trial{hasOutages: true, hasOverrides: true, hooks: []string{machinePre}}).actions() {
		names = append(names, a.name)
	}
	return names
}

// trial is the run of one seed.
type trial struct {
	cluster
	seed        uint64
	rng         *rand.Rand
	app         starling.App
	supervisors []*supervisor

	// Drawn once.
	stopFirst    bool // releases cannot overlap
	hooks        []string
	hasOutages   bool
	hasOverrides bool // people roll back, and deploy without a watch

	programs    map[starling.Digest]*program
	head        *program // of the last commit
	outage      outage   // the last one
	hookFailure hookFailure
	hookFailed  bool // since the app was last at rest on a proven release

	submissions []*submission // oldest first
	open        []*submission
	byID        map[string]*submission

	standings
	lastEvent       starling.Event
	reasonGiven     map[release]bool // for leaving it, in an event or by a failed rollback
	explained       bool             // a reason was given since the last successful deployment
	elsewhereDue    time.Time        // of the event that the cause is elsewhere; zero: none is
	elsewhereEvents int              // since the last rollout that a person asked for
}

func oneOf[T any](s *trial, from ...T) T { return from[s.rng.IntN(len(from))] }

func runTrial(t *testing.T, seed uint64) *trial {
	s := &trial{
		t: t, now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), outputs: map[string]output{}, reached: map[string]int{},
		seed: seed, rng: rand.New(rand.NewPCG(seed, 2)), programs: map[starling.Digest]*program{}, byID: map[string]*submission{},
		rejections: map[release]rejection{}, exitedAt: map[release]time.Time{}, reasonGiven: map[release]bool{},
	}
	s.observe = s.follow
	s.setUp()
	var actions []action
	for _, a := range s.actions() {
		actions = append(actions, slices.Repeat([]action{a}, a.weight)...)
	}
	for i := 0; i < actionsPerTrial && len(s.faults) == 0; i++ {
		s.advance()
		for !s.try(oneOf(s, actions...)) && len(s.faults) == 0 {
			s.wait(time.Second, nil)
		}
	}
	s.settle()
	return s
}

// try performs an action, and reports whether it was possible.
func (s *trial) try(a action) bool {
	s.logf("%s", a.name)
	done := a.do()
	if s.observe(); done {
		s.reached[a.name]++
	}
	return done
}

// setUp draws a cluster and an app, and deploys the first release.
func (s *trial) setUp() {
	machines := oneOf(s, 1, 1, 2, 3, 3, 4, 5, 7)
	abroad := oneOf(s, 0, 0, machines/2)
	s.addRegion("eu", machines-abroad)
	if abroad > 0 {
		s.addRegion("us", abroad)
	}
	for _, r := range s.regions {
		s.elect(r)
	}
	for _, m := range s.machines {
		v := &supervisor{machine: m, trial: s}
		m.app.Host, m.app.Processes, s.supervisors = v, v, append(s.supervisors, v)
	}
	s.stopFirst, s.hasOutages, s.hasOverrides = oneOf(s, true, false), oneOf(s, true, false, false), oneOf(s, true, false, false, false)
	s.app = starling.App{Name: appName, Source: starling.SourceSpec{Git: "https://git.example/shop"}, Build: &starling.BuildSpec{Command: []string{"make"}}}
	s.app.Deploy = starling.DeploySpec{Run: []string{"./shop"}, Health: &starling.Health{Exec: []string{"./check"}}, Env: map[string]string{settingName: "a"}}
	s.app.Deploy.Strategy = starling.Strategy{
		AutoRevert: true, Approval: oneOf(s, true, false, false, false), Queue: oneOf(s, starling.QueueLatest, starling.QueueEvery),
		Bake: starling.Duration(oneOf[time.Duration](s, 0, 0, 10, 40) * time.Second),
	}
	s.drawHooks()
	s.applyApp()
	st := &s.app.Deploy.Strategy
	s.logf("%d machines in %d regions, stop first %t, hooks %v, approval %t, bake %s, queue %s", machines, len(s.regions), s.stopFirst, s.hooks, st.Approval, st.Bake, st.Queue)
	s.commit(&program{})
	s.wait(settleWithin, func() bool { return len(s.open) == 0 })
}

func (s *trial) drawHooks() {
	s.hooks = oneOf(s, nil, nil, nil, nil, []string{machinePre}, []string{machinePost}, []string{workerPre, workerPost}, []string{workerPre, machinePre})
	command := func(hook string) []string {
		if slices.Contains(s.hooks, hook) {
			return []string{"./" + hook}
		}
		return nil
	}
	h := &s.app.Deploy.Hooks
	if h.Pre, h.Post = command(machinePre), command(machinePost); command(workerPre) != nil {
		h.Deployment = &starling.OnceHooks{Pre: command(workerPre), Post: command(workerPost), SkipOnRollback: oneOf(s, nil, []string{})}
	}
}

func (s *trial) rollingOut() *submission {
	if i := slices.IndexFunc(s.open, func(sub *submission) bool { return sub.phase == starling.PhaseRollingOut }); i >= 0 {
		return s.open[i]
	}
	return nil
}

// advance moves to the moment of the next action: a random time, a rollout, the end of deployments or of a watch, or rest.
func (s *trial) advance() {
	switch n := s.rng.IntN(20); {
	case n == 0:
		s.settle()
	case n == 1:
		s.wait(watchTime, func() bool { return s.current().watchEnd.Sub(s.now) < 3*watchTolerance })
	case n < 8:
		s.wait(5*time.Minute, func() bool { return len(s.open) == 0 || s.rollingOut() != nil })
	case n < 16:
		s.wait(5*time.Minute, func() bool { return len(s.open) == 0 })
	default:
		s.wait(oneOf[time.Duration](s, 0, 10, 30, 60)*time.Second, nil)
	}
	s.wait(time.Duration(s.rng.IntN(8000))*time.Millisecond, nil)
}

// wait runs the cluster until done, which may be nil, or the time limit.
func (s *trial) wait(limit time.Duration, done func() bool) {
	for end := s.now.Add(limit); s.now.Before(end) && (done == nil || !done()); {
		s.round()
		for _, m := range s.supervisors {
			m.tick()
		}
		s.runHooks()
		s.answerFailures()
		s.attend()
		s.checkRound()
	}
}

// settle waits until outages have ended, bugs have shown and the log is quiet, and checks the machines.
func (s *trial) settle() {
	s.logf("things settle")
	var index uint64
	var busyAt time.Time
	quiet := func() bool {
		if latest := s.home().fsm.View().Index(); latest != index || len(s.open) > 0 || s.inOutage() || s.bugPending() {
			index, busyAt = latest, s.now
		}
		return s.now.Sub(busyAt) >= quietFor
	}
	s.wait(settleWithin, quiet)
	if want, ok := s.fallback(); ok && !s.allRun(want) {
		s.wait(retryWithin, func() bool { return s.allRun(want) })
		s.wait(settleWithin, quiet)
	}
	if !quiet() {
		s.fault("log does not go quiet", "index %d", index)
	}
	s.checkRest()
}

// bugPending reports whether a running release works only until its uptime triggers a bug.
func (s *trial) bugPending() bool {
	return slices.ContainsFunc(s.supervisors, func(m *supervisor) bool {
		r := m.running()
		return r.works() && slices.ContainsFunc(r.bugs, func(b *bug) bool { return b.uptime > 0 })
	})
}
