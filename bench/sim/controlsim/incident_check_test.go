package controlsim_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control"
)

const (
	switchWithin = 2 * time.Second
	resultWithin = time.Minute // of a rollback or a stop, which may wait for machines that have just died
)

// urgentSwitch lists the machines that have yet to start switching to a version.
type urgentSwitch struct {
	cause   string
	to      version
	by      time.Time
	waiting []*machine
}

func (s *scenario) count(match func(*machine) bool) (n int) {
	for _, m := range s.machines {
		if match(m) {
			n++
		}
	}
	return n
}

// phase returns that of the request under way, or "idle".
func (s *scenario) phase() starling.Phase {
	phase := starling.Phase("idle")
	for _, r := range s.open {
		if phase = r.phase; phase != starling.PhaseQueued {
			break
		}
	}
	return phase
}

func (s *scenario) regionLost() bool {
	return slices.ContainsFunc(s.regions, func(r *region) bool { return r.lost })
}

func (s *scenario) situation() string {
	if s.regionLost() {
		return fmt.Sprintf("(%s, region lost)", s.phase())
	}
	return fmt.Sprintf("(%s)", s.phase())
}

func (s *scenario) stopRequested() bool {
	return slices.ContainsFunc(s.open, func(r *request) bool { return r.kind == "stop" })
}

func (r *request) hasGoal() bool {
	return r.phase != starling.PhaseQueued && r.phase != starling.PhaseBuilding
}

// checkRequests reads what `starling status` shows, and checks that the user allowed each transition.
func (s *scenario) checkRequests() {
	v := s.home().fsm.View()
	for _, r := range slices.Clone(s.open) {
		d, ok := v.Deployment(r.id)
		if !ok {
			s.t.Fatalf("seed %d: deployment %s is gone", s.seed, r.id)
		}
		if r.ended != "" && !d.Phase.Terminal() {
			s.fault(r.ended+" left a deployment open", "%s is %s", r.id, d.Phase)
		}
		if d.Phase == r.phase && d.Wave == r.wave {
			continue
		}
		s.logf("  %s is %s, wave %d %s", r.id, d.Phase, d.Wave+1, d.Reason)
		switch d.Phase {
		case starling.PhaseRollingOut:
			s.checkWavePassed(r)
			s.checkMayProceed(r)
		case starling.PhaseSucceeded:
			s.checkWavePassed(r)
			s.intent, s.leftover = r.outcome(s.intent), nil
		case starling.PhaseFailed, starling.PhaseCancelled:
			s.checkEnded(r, d)
		}
		r.phase, r.wave = d.Phase, d.Wave
		if d.Phase.Terminal() && s.migrated == r.id {
			s.migrated = ""
		}
	}
	s.open = slices.DeleteFunc(s.open, func(r *request) bool { return r.phase.Terminal() })
}

func (s *scenario) checkMayProceed(r *request) {
	switch {
	case r.ended != "":
		s.fault("rollout continued after "+r.ended, "%s", r.id)
	case r.paused:
		s.fault("rollout continued while paused", "%s", r.id)
	case s.now.Before(r.frozenUntil):
		s.fault("rollout continued during a freeze", "%s", r.id)
	case r.kind == "deploy" && s.app.Deploy.Strategy.Approval && !r.approved:
		s.fault("rollout without approval", "%s", r.id)
	}
}

// checkWavePassed checks the evidence on which the leader ended a wave. Outages widen the bounds, because the leader
// may have counted a machine or not.
func (s *scenario) checkWavePassed(r *request) {
	if r.kind != "deploy" || r.phase != starling.PhaseRollingOut {
		return
	}
	strategy := &s.app.Deploy.Strategy
	wave := strategy.Waves[r.wave]
	stable := s.count(func(m *machine) bool { return s.lastAway[m].Before(r.at) })
	least, err := waveSize(wave, stable)
	s.must(err)
	most, err := waveSize(wave, len(s.machines))
	s.must(err)
	got := s.count(func(m *machine) bool { return m.deployment == r.id })
	s.reached["wave"]++
	switch {
	case got == 0:
		s.fault("empty wave passed", "%s, %s of %d machines", r.id, wave, len(s.machines))
	case got < least || got > most+len(s.machines)-stable:
		s.fault("wrong wave size", "%s: %d machines are not %s of %d, of which %d had no outage", r.id, got, wave, len(s.machines), stable)
	}
	if stable == len(s.machines) {
		s.checkSpread(r)
	}
	if r.version.defect == crashes || r.version.defect == servesErrors && len(strategy.Metrics) > 0 {
		s.fault("bad release passed a wave", "%s", r.version)
	}
}

// checkSpread checks that a wave with several machines in a region uses both of its zones.
func (s *scenario) checkSpread(r *request) {
	for _, region := range s.regions {
		var zones []string
		for _, m := range region.machines {
			if m.deployment == r.id {
				zones = append(zones, m.Zone)
			}
		}
		if len(zones) > 1 && len(slices.Compact(zones)) == 1 {
			s.fault("wave in one zone", "%s in %s", r.id, region.name)
		}
	}
}

func (s *scenario) checkEnded(r *request, d *starling.Deployment) {
	excused := r.ended != "" || (r.mayFail || r.delayed) && d.Phase == starling.PhaseFailed
	// A stop cancels a deployment that waits for a lost region.
	overtaken := r.delayed && d.Phase == starling.PhaseCancelled && s.stopRequested()
	if !excused && !overtaken {
		s.fault(r.kind+" ended without a cause", "%s: %s", r.id, d.Reason)
	}
	if r.kind == "rollback" && d.Phase == starling.PhaseFailed && r.version != s.intent.current() {
		s.checkUnproven()
	}
	if r.kind != "deploy" {
		s.urgent = nil
	}
	switch {
	case !r.hasGoal(), r.ended == "rollback":
	case d.Phase == starling.PhaseFailed && r.phase == starling.PhaseRollingOut && !s.app.Deploy.Strategy.AutoRevert:
		s.leftover = append(slices.Clone(s.leftover), r)
		s.keepRunning()
	default:
		s.leftover = nil
		s.expectSwitch("revert "+s.situation(), s.intent.current())
	}
}

// checkUnproven checks that the running release cannot be promoted, even if its machines are healthy.
func (s *scenario) checkUnproven() {
	v := s.home().fsm.View()
	g, _ := v.Goal(appName)
	healthy := rpc.Readiness{Health: rpc.GoalHealth{Generation: g.Generation, Targets: 1, Healthy: 1}}
	if control.Unproven(v, appName, map[string]rpc.Readiness{s.home().name: healthy}) == "" {
		s.fault("proven after a failed rollback", "%s", s.intent.current())
	}
}

// keepRunning lets machines stay as they are after a rollout that failed without a revert.
func (s *scenario) keepRunning() {
	s.kept = map[*machine][]version{}
	for _, m := range s.machines {
		s.kept[m] = []version{m.runs, s.versionOf(m.goal.Artifact, &m.goal.Deploy)}
	}
}

func (s *scenario) expectSwitch(cause string, to version) {
	s.urgent = &urgentSwitch{cause: cause, to: to, by: s.now.Add(switchWithin)}
	for _, m := range s.machines {
		if m.reachable() && (to == version{} || m.held[artifactOf(to.sha())]) {
			s.urgent.waiting = append(s.urgent.waiting, m)
		}
	}
}

// checkRound checks time limits, and notes what may delay a request.
func (s *scenario) checkRound() {
	outage := false
	for _, m := range s.machines {
		if !m.reachable() {
			s.lastAway[m], outage = s.now, true
		}
	}
	for _, r := range s.open {
		r.delayed = r.delayed || r.paused || r.kind == "deploy" && (outage || r.phase == starling.PhaseAwaitingApproval || s.now.Before(r.frozenUntil))
		if !s.regionLost() || slices.ContainsFunc(s.open, func(o *request) bool { return o.paused }) {
			r.blockedSince = s.now
		}
		if r.kind != "deploy" && s.now.Sub(r.blockedSince) > resultWithin {
			s.fault(r.kind+" waits for a lost region", "%s is %s", r.id, r.phase)
		}
	}
	s.checkBuilds()
	if u := s.urgent; u != nil {
		u.waiting = slices.DeleteFunc(u.waiting, func(m *machine) bool {
			stopping := m.heading() == version{} && m.goal.Stopped() && s.stopRequested()
			return !m.reachable() || m.heading() == u.to || stopping
		})
		if len(u.waiting) > 0 && !s.now.Before(u.by) {
			s.fault("late "+u.cause, "%s runs %s, want %s", u.waiting[0].Name, u.waiting[0].runs, u.to)
		}
	}
}

// checkMachines compares each reachable machine with the model, once nothing is under way.
func (s *scenario) checkMachines() {
	want := s.intent.current()
	for _, m := range s.machines {
		left := slices.ContainsFunc(s.leftover, func(r *request) bool { return m.runs == r.version || slices.Contains(s.kept[m], m.runs) })
		if m.reachable() && m.runs != want && !left {
			s.fault("wrong version at rest", "%s runs %s, want %s", m.Name, m.runs, want)
		}
	}
}
