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
	incidents    = flag.Uint64("incidents", 10, "run TestIncidents with the seeds from 1 to this")
	incidentSeed = flag.Uint64("incident", 0, "run only this seed of TestIncidents and print its trace")
)

const (
	actionsPerSeed = 14
	deployDeadline = 2 * time.Minute
)

// TestIncidents runs random commands and outages in every phase of a deployment, and compares what machines run
// with a model of what the user asked for.
func TestIncidents(t *testing.T) {
	testenv.Integration(t)
	if *incidentSeed != 0 {
		s := runScenario(t, *incidentSeed)
		t.Log("\n" + strings.Join(s.trace, "\n"))
		if len(s.faults) > 0 {
			t.Error(s.faults)
		}
		return
	}
	failed, reached := map[string][]uint64{}, map[string]int{}
	seeds := []uint64{18, 48, 317} // a wave is promoted; a failed rollback is repeated; a stop in waves follows a revert
	for seed := range *incidents {
		seeds = append(seeds, seed+1)
	}
	slices.Sort(seeds)
	for _, seed := range slices.Compact(seeds) {
		s := runScenario(t, seed)
		for _, kind := range s.faults {
			failed[kind] = append(failed[kind], s.seed)
		}
		for name, n := range s.reached {
			reached[name] += n
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(failed)) {
		seeds := failed[kind]
		t.Errorf("%s: %d seeds; repeat with -incident %v", kind, len(seeds), seeds[:min(len(seeds), 5)])
	}
	t.Log(reached)
	required := []string{"wave", "build", "staged deployment", "expiry"}
	for _, a := range new(scenario).actions() {
		required = append(required, a.name)
	}
	for _, phase := range phases() {
		required = append(required, "rollback/"+string(phase))
	}
	for _, name := range required {
		if reached[name] == 0 {
			t.Errorf("no seed reached %s", name)
		}
	}
}

func TestIncidentsAreDeterministic(t *testing.T) {
	if a, b := runScenario(t, 69), runScenario(t, 69); !slices.Equal(a.trace, b.trace) {
		t.Errorf("seed %d gave two different traces", a.seed)
	}
}

func phases() []starling.Phase {
	return []starling.Phase{
		"idle", starling.PhaseQueued, starling.PhaseBuilding, starling.PhaseReplicating, starling.PhaseStaging,
		starling.PhaseAwaitingApproval, starling.PhaseRollingOut,
	}
}

// scenario is the run of one seed.
type scenario struct {
	cluster
	seed   uint64
	rng    *rand.Rand
	serial int // of submissions

	builds builds

	appState
	backup      []byte
	backupState appState

	open     []*request // oldest first
	kept     map[*machine][]version
	urgent   *urgentSwitch
	lastAway map[*machine]time.Time
}

func pick[T any](s *scenario, from ...T) T { return from[s.rng.IntN(len(from))] }

func runScenario(t *testing.T, seed uint64) *scenario {
	s := &scenario{
		t: t, now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), commits: map[starling.Digest]commit{}, secrets: map[uint64]int{},
		seed: seed, rng: rand.New(rand.NewPCG(seed, 0)), lastAway: map[*machine]time.Time{}, reached: map[string]int{},
	}
	s.observe = s.checkRequests
	s.builds.rng = rand.New(rand.NewPCG(seed, 1))
	s.setUp()
	var actions []action
	for _, a := range s.actions() {
		actions = append(actions, slices.Repeat([]action{a}, a.weight)...)
	}
	for i := 0; i < actionsPerSeed && len(s.faults) == 0; i++ {
		s.advance()
		s.maybeBuild()
		a, phase := pick(s, actions...), s.phase()
		s.logf("%s %s", a.name, s.situation())
		if a.do() {
			s.reached[a.name]++
			if a.name == "rollback" {
				s.reached["rollback/"+string(phase)]++
			}
		}
		s.observe()
		s.checkRound()
	}
	s.wait(switchWithin, nil)
	s.wait(resultWithin+time.Second, func() bool {
		return !s.regionLost() || !slices.ContainsFunc(s.open, func(r *request) bool { return r.kind != "deploy" })
	})
	s.logf("all outages end")
	for _, m := range s.machines {
		m.Alive, m.region.lost = true, false
	}
	s.settle()
	s.checkStaging()
	return s
}

// setUp starts a cluster with one or two releases, and then draws the app's strategy.
func (s *scenario) setUp() {
	for _, name := range []string{"us", "eu", "ap"}[:pick(s, 1, 2, 3)] {
		s.addRegion(name, pick(s, 1, 3, 3, 7))
	}
	for _, r := range s.regions {
		s.elect(r)
	}
	s.app = starling.App{Name: appName, Source: starling.SourceSpec{Git: "https://git.example/shop"}, Build: &starling.BuildSpec{Command: []string{"make"}}}
	s.app.Deploy = starling.DeploySpec{Run: []string{"./shop"}, Secrets: []string{secretName}, Deadline: starling.Duration(deployDeadline)}
	s.app.Deploy.Hooks.Pre = []string{"./migrate"}
	st := &s.app.Deploy.Strategy
	st.Waves, st.MaxFailed, st.AutoRevert = []string{"100%"}, "0%", pick(s, true, true, true, false)
	st.Gate = pick(s, starling.GateAllRegions, starling.GateAllRegions, starling.GateQuorum, starling.GateEach)
	s.app.SetDefaults()
	s.applyApp()
	s.changeSecret()
	for range pick(s, 1, 2, 2) {
		s.deploy(0)
		s.settle()
	}
	st.Waves = strings.Fields(pick(s, "100%", "10% 100%", "1 100%", "25% 60% 100%"))
	st.Bake, st.Approval, st.Queue = starling.Duration(3*time.Second), pick(s, true, false), pick(s, starling.QueueLatest, starling.QueueEvery)
	if pick(s, true, false) {
		st.Metrics = map[string]starling.Metric{"errors": {
			Query: "errors{$machines}", Max: new(0.5), Window: starling.Duration(2 * time.Second), Delay: new(starling.Duration(0)),
		}}
	}
	s.app.SetDefaults()
	s.applyApp()
	s.takeBackup()
	s.logf("%d machines in %d regions, gate %s, waves %v, auto_revert %t, %d metrics", len(s.machines), len(s.regions), st.Gate, st.Waves, st.AutoRevert, len(st.Metrics))
}

// advance moves to the moment of the next action: a random time, or a random phase of a deployment.
func (s *scenario) advance() {
	if s.rng.IntN(4) == 0 {
		s.wait(pick[time.Duration](s, 0, 1, 3, 30)*time.Second, nil)
		return
	}
	if len(s.open) == 0 {
		s.deploy(pick(s, 0, 0, 0, 0, crashes, servesErrors))
	}
	phase := pick(s, append(phases(), starling.PhaseRollingOut, starling.PhaseRollingOut)...)
	s.wait(30*time.Second, func() bool {
		if s.phase() != phase {
			s.approveWaiting()
		}
		return s.phase() == phase || len(s.open) == 0
	})
	if len(s.open) == 0 && pick(s, true, false) {
		s.settle()
	} else if phase == starling.PhaseRollingOut {
		s.wait(pick[time.Duration](s, 0, 400, 2000, 6000)*time.Millisecond, nil)
	}
}

func (s *scenario) approveWaiting() {
	for _, r := range slices.Clone(s.open) {
		if r.phase == starling.PhaseAwaitingApproval && !r.paused && s.approve(r) {
			s.reached["approve"]++
			s.observe()
		}
	}
}

// wait runs the cluster until done, which may be nil, or the time limit.
func (s *scenario) wait(limit time.Duration, done func() bool) {
	for end := s.now.Add(limit); s.now.Before(end) && (done == nil || !done()); {
		s.round()
		s.checkRound()
	}
}

// settle lets all open requests end, and checks the machines.
func (s *scenario) settle() {
	for _, r := range s.open {
		if r.paused {
			s.togglePause(r)
		}
	}
	s.wait(deployDeadline+2*time.Second, func() bool {
		s.approveWaiting()
		return len(s.open) == 0
	})
	if len(s.open) > 0 {
		s.fault("deployment outlived its deadline", "%s", s.open[0].id)
	}
	s.wait(fetchTime+switchTime+2*time.Second, nil)
	s.checkMachines()
}
