package load

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// version identifies a release's content. Versions start at 1.
type version int

// noVersion is observed on a machine that has no release, or whose program does not match its files.
const noVersion version = 0

// record is what happened to one planned deployment. Times count from the start of the run.
type record struct {
	app     *appPlan
	kind    stepKind
	version version
	later   []*record // the following commits of its burst

	submitted, accepted, ended time.Duration
	deployment                 starling.Deployment // as last read; without an ID, the submission failed
	problem                    string              // the error of the submission, or of the last read
	mismatches                 []string            // machines that contradict the reported outcome
	late                       bool                // the machines matched the outcome only after it was reported
	reverted                   bool                // by its watch
	overdue                    bool                // it ended after the timeout
}

func (r *record) succeeded() bool { return r.deployment.Phase == starling.PhaseSucceeded }
func (r *record) unended() bool   { return r.deployment.ID != "" && !r.deployment.Phase.Terminal() }

// final returns the commit that replaced r in the queue, or r.
func (r *record) final() *record {
	for _, next := range r.later {
		if id := r.deployment.SupersededBy; id != "" && id == next.deployment.ID {
			return next.final()
		}
	}
	return r
}

func (r *record) shipped() bool {
	return r.final().succeeded() && len(r.final().mismatches) == 0 && !r.final().reverted
}

func (r *record) latency() time.Duration { return r.final().ended - r.submitted }

// allows reports whether a working machine may run v after the deployment.
func (r *record) allows(v version) bool {
	if r.kind == stepBad {
		return v != r.version && v != noVersion
	}
	return v == r.version || slices.ContainsFunc(r.later, func(next *record) bool { return next.version == v })
}

// compare lists the machines that run something else than r allows. It excuses those that were broken at some time
// since the submission, but a good release must run somewhere.
func (r *record) compare(running map[string]version, faults []fault, now time.Duration) (mismatches []string) {
	matches := 0
	for _, m := range r.app.machines {
		broken := slices.ContainsFunc(faults, func(f fault) bool { return f.affects(m) && f.overlaps(r.submitted, now) })
		if r.allows(running[m.name]) {
			matches++
		} else if !broken {
			mismatches = append(mismatches, fmt.Sprintf("%s runs version %d", m.name, running[m.name]))
		}
	}
	if matches+len(mismatches) == 0 && r.kind != stepBad {
		return []string{"no machine runs it"}
	}
	return mismatches
}

// mayBeDelayed reports whether a region that the app depends on was absent during the deployment.
func (r *record) mayBeDelayed(faults []fault) bool {
	return slices.ContainsFunc(faults, func(f fault) bool {
		return f.kind == absentRegion && r.app.dependsOn(f.region) && f.overlaps(r.submitted, r.final().ended)
	})
}

// concerns reports whether a fault is on a node that the deployment may use.
func (r *record) concerns(f fault) bool {
	switch f.role {
	case starling.RoleMachine:
		return slices.Contains(r.app.machines, f.node)
	case starling.RoleWorker:
		return f.region == r.app.home
	default:
		return true // replication may wait for any region and its caches
	}
}

// history models an app's releases from the outcomes of its deployments.
type history struct {
	releases []*record // that succeeded and were not rolled back, oldest first
	possible []version // that machines may run; several if an outcome is unknown
}

func (h *history) add(r *record) {
	switch {
	case r.kind == stepBad:
	case r.succeeded() && r.kind == stepRollback:
		h.releases, h.possible = append(h.releases[:len(h.releases)-2], r), []version{r.version}
	case r.succeeded():
		h.releases, h.possible = append(h.releases, r), []version{r.version}
	case r.kind == stepRollback, !r.deployment.Phase.Terminal():
		h.possible = append(h.possible, r.version)
	}
}

// wrongMachines returns the machines that differ from the possible version that most of them run.
func (h *history) wrongMachines(machines []node, running map[string]version) []node {
	fewest := machines
	for _, v := range h.possible {
		if wrong := slices.DeleteFunc(slices.Clone(machines), func(m node) bool { return running[m.name] == v }); len(wrong) < len(fewest) {
			fewest = wrong
		}
	}
	return fewest
}
