package controlsim_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

// These tests use the model of TestRegions for schedules that its seeds do not reach.

func (s *regionScenario) requireNoFault() {
	s.t.Helper()
	if s.settle(); len(s.faults) > 0 {
		s.t.Fatal(strings.Join(s.trace, "\n"))
	}
}

// withApp returns a scenario in which r1 is the home of a running app, web.
func withApp(t *testing.T) (s *regionScenario, home, other *region) {
	s = newRegionScenario(t, 1)
	home, other = s.regions[0], s.regions[1]
	a := s.newApp(home, "web")
	a.hooks = true
	s.apps["web"] = a
	s.deployWeb()
	return s, home, other
}

func (s *regionScenario) deployWeb() {
	atHome((*regionScenario).deploy)(s, "web")
	s.requireNoFault()
	atHome((*regionScenario).approve)(s, "web")
	s.requireNoFault()
}

func TestRegionLearnsOfADeletionWhoseRecordWasPruned(t *testing.T) {
	s, home, other := withApp(t)
	s.away, other.lost, s.disrupted = other, true, true
	a := s.apps["web"]
	s.incident(home, "web", &a, raftfsm.Submit{Order: starling.OrderDelete})
	a.deleted = true
	s.apps["web"] = a
	s.requireNoFault()
	for i := range raftfsm.MaxDeletedApps {
		s.applyApp(home, fmt.Sprint("app", i), &a, false)
		s.submit(home, fmt.Sprint("app", i), &a, raftfsm.Submit{Order: starling.OrderDelete})
	}
	if home.fsm.View().HomeOf("web") != "" {
		t.Fatal("the deletion is still recorded")
	}
	s.comeBack("")
	s.requireNoFault()
}

func TestTokenLostInARestoreIsRevokedElsewhere(t *testing.T) {
	s, home, other := withApp(t)
	s.backup, s.backupApps, s.disrupted = home.fsm.View(), maps.Clone(s.apps), true
	token := starling.Token{ID: "t-1", Name: "ci", Role: starling.ACLViewer, Hash: starling.DigestOf([]byte("secret"))}
	s.command(home, raftfsm.TypeTokenCreate, raftfsm.TokenCreate{Token: token})
	for _, revoked := range []bool{false, true} {
		s.requireNoFault()
		if k, ok := other.fsm.View().Token(token.ID); !ok || k.Revoked != revoked {
			t.Fatalf("the copy is %+v, want revoked: %t", k, revoked)
		}
		s.restore("")
	}
}

func TestStatusExplainsARegionThatIsCatchingUp(t *testing.T) {
	s, home, other := withApp(t)
	s.away, other.lost, s.disrupted = other, true, true
	s.takeOver("")
	s.requireNoFault()
	s.deployWeb()
	var reasons []starling.CensusReason
	for range 20 {
		r := control.MergeStatus(home.fsm.View(), "web", s.askRegions(), s.now).Apps[0].Census.Regions[1]
		if r.Total != len(other.machines) {
			t.Fatalf("machines have dropped out of the total: %+v", r)
		}
		for _, g := range slices.Concat(r.Unknowns, r.Others) {
			reasons = append(reasons, g.Reason)
		}
		s.comeBack("")
		s.step(busyStep)
	}
	if got := slices.Compact(reasons); !slices.Equal(got, []starling.CensusReason{starling.CensusTakenOver, starling.CensusHeld, starling.CensusWaiting}) {
		t.Errorf("reasons: %v", got)
	}
}

func TestRestoreWithAFeedKeepsAReplacedHostOut(t *testing.T) {
	s := newRegionScenario(t, 1)
	r, key := s.regions[0], starling.DigestOf([]byte("old host"))
	facts := raftfsm.MachineFacts{Name: "h2", Zone: "z0", Gossip: "h2:7471"}
	s.must(s.propose(r, raftfsm.TypeMachineRegister, raftfsm.MachineRegister{MachineFacts: facts, Max: 10, Lost: &starling.Machine{Name: "h2", Key: key}}).Err)
	backup, err := raftfsm.ReadBackup(bytes.NewReader(s.snapshot(r.fsm.View())), r.name)
	s.must(err)
	s.must(s.propose(r, raftfsm.TypeMachineRemove, raftfsm.MachineRemove{Name: "h2", Replaced: true}).Err)
	backup, err = backup.ApplyFeed(nil, nil, nil, r.fsm.View().LastReplaced()...)
	s.must(err)
	restored, _, err := backup.Refound(s.now, "user", 0)
	s.must(err)
	if !restored.Replaced("h2", key) {
		t.Error("the replaced host is accepted again")
	}
}

func TestStatusCountsADeletedAppOnADeadSpeaker(t *testing.T) {
	s, home, _ := withApp(t)
	home.machines[1].Alive, home.tally = false, cell.NewTally(home.name) // the next speaker has no report from it
	s.requireNoFault()
	atHome((*regionScenario).delete)(s, "web")
	s.requireNoFault()
}

// Each of these seeds has found a fault that the first thousand did not.
func TestRareSchedulesOfPartitions(t *testing.T) {
	for _, seed := range []uint64{316, 790, 2019, 7477} {
		s := newRegionScenario(t, seed)
		s.run(partitionActions, map[string]int{})
		s.requireNoFault()
	}
}

func TestStatusCheckFailsUntilAMissedPostHookHasRun(t *testing.T) {
	s, home, other := withApp(t)
	s.deployWeb()
	s.away, other.lost = other, true
	s.pass(15 * time.Second)
	atHome((*regionScenario).rollback)(s, "web")
	s.requireNoFault()
	s.comeBack("")
	for range 100 {
		s.step(busyStep)
		if h, _ := home.fsm.View().MissedHook("web", other.name); h.Post {
			break
		}
	}
	s.command(home, raftfsm.TypeFinish, raftfsm.Finish{ID: home.fsm.View().Active()[0].ID, Phase: starling.PhaseFailed, Reason: "the hook has failed"})
	s.pass(time.Minute)
	c := control.MergeStatus(other.fsm.View(), "web", s.askRegions(), s.now).Apps[0].Census
	if c.Wanted != c.Total || c.Converged || !strings.Contains(c.Problems[0], "post.region.r2 has failed") {
		t.Errorf("got %+v", c)
	}
	s.backup, s.backupApps = home.fsm.View(), s.apps
	s.restore("") // tries the hook again
	s.requireNoFault()
}

func TestRareSchedulesOfRegions(t *testing.T) {
	for _, seed := range []uint64{2077, 4261, 4829, 12669, 13893, 18638, 19551} {
		s := newRegionScenario(t, seed)
		s.run(regionActions, map[string]int{})
		s.requireNoFault()
	}
}
