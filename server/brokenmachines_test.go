package server_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// conduct is what a machine of a faultyFleet does with a release.
type conduct int

const (
	works conduct = iota
	diskFull
	neverReports
	releaseFails
	previousFailed // before the release started
	previousBreaks // after it started
	cannotStart    // any release, but the previous one still runs
	fillsDisk      // and stays healthy
	dies           // when it starts
	failsWithDisk  // that has filled during the trial
)

// faultyFleet plays twelve machines against a real tally, leader and state machine.
type faultyFleet struct {
	*servertest.Bench
	term    *replica.Term
	names   []string // in the order in which waves select them
	conduct []conduct
	started []string
}

func newFaultyFleet(t *testing.T, strategy starling.Strategy, first ...conduct) *faultyFleet {
	const machines = 12
	f := &faultyFleet{Bench: servertest.OneRegion(t, machines), conduct: append(first, make([]conduct, machines-len(first))...)}
	for i := range machines {
		f.names = append(f.names, fmt.Sprint("m", i))
	}
	slices.SortFunc(f.names, func(a, b string) int { return cmp.Compare(starling.RankOf(a, "d1"), starling.RankOf(b, "d1")) })
	f.App("web", func(a *starling.App) { a.Deploy.Strategy = strategy; a.SetDefaults() })
	artifact := f.Artifact("v1")
	f.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "d1", App: "web", Artifact: artifact, Regions: []string{"us"}, ExactWaves: len(strategy.Waves) > 1})
	f.term = f.Elect()
	f.Look(f.term)
	f.Place(f.term, artifact)
	return f
}

func (f *faultyFleet) play(d time.Duration) *starling.Deployment {
	f.Run(f.term, d, time.Second, func() bool {
		if f.Deployment("d1").Phase.Terminal() {
			return true
		}
		var reports []starling.MachineReport
		for i, name := range f.names {
			if r := f.act(name, f.conduct[i]); r.State != "" {
				reports = append(reports, r)
			}
		}
		f.Say(f.term, reports...)
		return false
	})
	return f.Deployment("d1")
}

func (f *faultyFleet) act(name string, c conduct) starling.MachineReport {
	r := starling.MachineReport{Node: name, App: "web", RankLimits: true}
	g, _ := f.FSM.View().Goal("web")
	switch {
	case c == neverReports:
		return r
	case c == diskFull:
		r.State, r.Fault = starling.MachineFetching, starling.FaultDiskFull
		return r
	case !servertest.Due(g.In("us"), "us", name):
		r.State = starling.MachineStaged
		return r
	}
	if !slices.Contains(f.started, name) {
		f.started = append(f.started, name)
		r.State = starling.MachineActivating
		return r
	}
	switch r.State = starling.MachineFailed; c {
	case works:
		r.State = starling.MachineHealthy
	case fillsDisk:
		r.State, r.Fault, r.FaultAfterStart = starling.MachineHealthy, starling.FaultDiskFull, true
	case failsWithDisk:
		r.Fault, r.FaultAfterStart, r.Ailing = starling.FaultDiskFull, true, true
	case dies:
		r.State = ""
		f.Members.Alive(name, false)
	case previousFailed, previousBreaks, cannotStart:
		r.Fault, r.FaultAfterStart, r.Ailing = starling.FaultPreviousRelease, c != previousFailed, c != cannotStart
	}
	return r
}

func (f *faultyFleet) why() string {
	var w starling.Why
	f.term.State.Explain(f.FSM.View(), f.Deployment("d1"), &w, f.term.Now())
	return strings.Join(w.Answer, "\n")
}

func times(n int, c conduct) []conduct { return slices.Repeat([]conduct{c}, n) }

var canaryOfOne = starling.Strategy{Waves: []string{"1", "100%"}, Bake: starling.Duration(time.Minute)}

func TestBrokenMachinesAreLeftBehind(t *testing.T) {
	for name, c := range map[string]struct {
		strategy starling.Strategy
		broken   []conduct
	}{
		"full disk":                  {starling.Strategy{}, times(1, diskFull)},
		"as many as the cap":         {starling.Strategy{}, []conduct{diskFull, neverReports, previousFailed}},
		"previous does not restart":  {starling.Strategy{}, times(1, previousBreaks)},
		"one dies":                   {starling.Strategy{}, times(1, dies)},
		"canary":                     {canaryOfOne, []conduct{diskFull, previousFailed}},
		"canary that cannot start":   {canaryOfOne, times(1, cannotStart)},
		"max_failed exceeds the cap": {starling.Strategy{MaxFailed: "50%"}, times(6, diskFull)},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFaultyFleet(t, c.strategy, c.broken...)
			d := f.play(3 * time.Minute)
			servertest.WantPhase(t, d, starling.PhaseSucceeded)
			var named []string
			for _, b := range d.Machines.BrokenSamples {
				named = append(named, b.Node)
			}
			want, n := slices.Sorted(slices.Values(f.names[:len(c.broken)])), d.Machines
			if !slices.Equal(named, want) || n.Broken != len(want) || n.Healthy != 12-len(want) || n.Target != n.Healthy || n.Failed != 0 {
				t.Errorf("want %v left behind: %+v", want, n)
			}
		})
	}
}

func TestBadReleasesAndMassFaultsAreNotExcused(t *testing.T) {
	for name, c := range map[string]struct {
		strategy   starling.Strategy
		machines   []conduct
		reason     string
		maxStarted int
	}{
		"beyond the cap":              {starling.Strategy{}, times(4, diskFull), "4 of 12, and at most 3", 0},
		"failure beside a broken one": {starling.Strategy{}, []conduct{diskFull, releaseFails}, "1 of 12 machines failed", 11},
		"bad hotfix":                  {starling.Strategy{}, times(12, previousFailed), "12 of 12 machines failed", 12},
		"breaks two":                  {starling.Strategy{}, times(2, previousBreaks), "breaking its machines", 12},
		"breaks its canary":           {canaryOfOne, times(12, previousBreaks), "breaking its machines", 1},
		"kills its canaries":          {canaryOfOne, times(12, dies), "breaking its machines", 2},
		"fills its canary":            {canaryOfOne, times(12, fillsDisk), "the disk is full", 1},
		"fills two":                   {starling.Strategy{}, times(2, fillsDisk), "the disk is full", 12},
		"prevents starts":             {canaryOfOne, times(12, cannotStart), "breaking its machines", 2},
		"kills some":                  {starling.Strategy{}, times(3, dies), "breaking its machines", 12},
		"broken canary":               {canaryOfOne, append(times(1, diskFull), times(11, releaseFails)...), "1 of 12 machines failed", 1},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFaultyFleet(t, c.strategy, c.machines...)
			d := f.play(3 * time.Minute)
			if d.Phase != starling.PhaseFailed || !strings.Contains(d.Reason, c.reason) || len(f.started) > c.maxStarted {
				t.Errorf("%s after starting on %v: %s", d.Phase, f.started, d.Reason)
			}
		})
	}
}

func TestCanaryWaveGetsAWorkingMachine(t *testing.T) {
	f := newFaultyFleet(t, canaryOfOne, diskFull, diskFull)
	if d := f.play(40 * time.Second); d.Wave != 0 || !slices.Equal(f.started, f.names[2:3]) {
		t.Errorf("wave %d has started on %v of %v", d.Wave, f.started, f.names)
	}
}

func TestWhyNamesAwaitedMachines(t *testing.T) {
	for name, c := range map[string]struct {
		maxFailed string
		machines  []conduct
		wait      time.Duration
		cause     string
	}{
		"not yet stalled":      {"", times(1, neverReports), 5 * time.Second, "Waiting for"},
		"many may be starving": {"", times(4, neverReports), 3 * time.Minute, "Too many machines are broken"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFaultyFleet(t, starling.Strategy{MaxFailed: c.maxFailed}, c.machines...)
			servertest.WantPhase(t, f.play(c.wait), starling.PhaseStaging)
			if why := f.why(); !strings.Contains(why, "Waiting for "+slices.Min(f.names[:len(c.machines)])) || !strings.Contains(why, c.cause) {
				t.Error(why)
			}
			clear(f.conduct)
			if d := f.play(time.Minute); d.Phase != starling.PhaseSucceeded || d.Machines.Healthy != 12 {
				t.Errorf("after the repair: %s, %+v", d.Phase, d.Machines)
			}
		})
	}
}
