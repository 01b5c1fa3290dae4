package starling

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Rank orders the machines of a deployment: waves take the lowest first. Its upper bits are the
// place that a Cutoff compares, and the lower ones break ties.
type Rank uint64

const rankTieBits = 20

// RankOf returns a machine's rank in a deployment.
func RankOf(machine, deployment string) Rank {
	sum := sha256.Sum256([]byte(deployment + "\x00" + machine))
	v := binary.BigEndian.Uint64(sum[:])
	return Rank(v%uint64(CutoffAll)<<rankTieBits | v>>(64-rankTieBits))
}

// Limit returns the lowest rank that c does not select.
func (c Cutoff) Limit() Rank { return Rank(c) << rankTieBits }

// Cutoff returns the lowest cutoff that selects r.
func (r Rank) Cutoff() Cutoff { return Cutoff(r>>rankTieBits) + 1 }

// PoolKey names a set of machines in Goal.RankLimits: the targets in one zone with one DeploySpec.ProcessSet, or all machines of
// a region that are to stop the app.
func PoolKey(region, zone, processes string, leaving bool) string {
	if leaving {
		return region
	}
	if processes != "" {
		return region + "#" + processes + "/" + zone
	}
	return region + "/" + zone
}

// Selects reports whether the waves so far include a machine. g must be the goal as it is in the
// machine's region. leaving says that the machine is to stop the app.
func (g *Goal) Selects(n *Node, leaving bool) bool {
	return g.Cutoff == CutoffAll || RankOf(n.Name, g.Deployment) < max(g.Cutoff.Limit(), g.RankLimits[PoolKey(n.Region, n.Zone, g.Deploy.ProcessSet(n), leaving)])
}

// WavePool describes a set of live machines from which the home fills a wave.
type WavePool struct {
	Zone    string `json:"zone,omitempty"`
	Leaving bool   `json:"leaving,omitempty"`
	// Processes is the DeploySpec.ProcessSet of its machines.
	Processes string `json:"processes,omitempty"`
	// ByCutoff says that the pool is the whole region, and that only the region's cutoff selects from it.
	ByCutoff  bool `json:"by_cutoff,omitempty"`
	Live      int  `json:"live"`
	Selected  int  `json:"selected"`
	Suspected int  `json:"suspected,omitempty"` // of Selected: no longer seen, but within the grace period
	// Next samples the ranks of the unselected machines in ascending order: each of the first 32, then at steps of a sixteenth.
	Next []Rank `json:"next,omitempty"`
}

// PassedWave records a step that ended with healthy machines.
type PassedWave struct {
	Wave    int `json:"wave"`    // as Deployment.Wave
	Healthy int `json:"healthy"` // in the step's regions
}

// waveCount parses a wave that is a number of machines.
func waveCount(wave string) (int, bool) {
	n, err := strconv.Atoi(strings.TrimSpace(wave))
	return n, err == nil
}

// HasCounts reports whether any wave is a number of machines.
func (s *Strategy) HasCounts() bool {
	return slices.ContainsFunc(s.Waves, func(w string) bool {
		_, ok := waveCount(w)
		return ok
	})
}

// WaveSize returns how many of the live machines have switched once the wave with this index in
// Waves is complete. Percentages round up, and no wave is smaller than an earlier one.
func (s *Strategy) WaveSize(wave, live int) int {
	const all = int64(CutoffAll)
	size := 0
	for _, w := range s.Waves[:min(max(wave+1, 0), len(s.Waves))] {
		if n, ok := waveCount(w); ok {
			size = max(size, n)
		} else if share, err := ParsePercent(w); err == nil {
			parts := int64(math.Round(share * float64(all))) // in floating point, 7% of 100 exceeds 7
			size = max(size, int((parts*int64(live)+all-1)/all))
		}
	}
	return min(size, live)
}

// DeadlineWarning explains why the waits of d's strategy cannot fit its deadline. It is empty if they can.
func (d *Deployment) DeadlineWarning() string {
	spec := &d.Spec.Deploy
	steps := max(len(d.Steps()), len(spec.Strategy.Waves))
	bake, metrics := min(spec.Strategy.Bake.D(), MaxDeadline), spec.Strategy.MetricsTake()
	if d.IgnoreMetrics != nil {
		metrics = 0
	}
	// Metrics are measured during the bake, and the last step does not bake.
	least := time.Duration(steps-1)*max(bake, metrics) + metrics + time.Duration(steps)*spec.HealthWindow()
	if least < spec.Deadline.D() {
		return ""
	}
	return fmt.Sprintf("bakes, metric windows and health checks of all waves take at least %s, but deploy.deadline is %s: raise the deadline or shorten them",
		Duration(least), spec.Deadline)
}

// CauseAwaitsTurn is the cause of the remark of a machine that waits because of max_unavailable.
const CauseAwaitsTurn Cause = "awaits_turn"

// maxDeregisterDelay bounds DeploySpec.DeregisterDelay.
const maxDeregisterDelay = 10 * time.Minute

// UnavailableLimit returns on how many of a region's machines the app may be stopped at one time. A share is rounded
// down, but to no less than one machine. ok is false if the strategy sets no limit.
func (s *Strategy) UnavailableLimit(machines int) (limit int, ok bool) {
	a, err := ParseAllowance(s.MaxUnavailable)
	switch {
	case err != nil, a.Auto:
		return 0, false
	case a.Machines >= 0:
		return a.Machines, a.Machines > 0
	}
	const roundingError = 1e-9 // 0.29 * 100 is below 29
	return max(1, int(a.Share*float64(machines)+roundingError)), a.Share > 0
}

// DelaysStops reports whether the spec has a setting that Deployment.AtOnce overrides.
func (d *DeploySpec) DelaysStops() bool {
	return d.Strategy.MaxUnavailable != "" || d.DeregisterDelay != 0
}

// WithAvailabilityOf returns an earlier release's spec with the max_unavailable and deregister_delay of current, where
// that sets them. They describe today's fleet and load balancer, so a rollback, revert or restart must not lose them.
func (d DeploySpec) WithAvailabilityOf(current *DeploySpec) DeploySpec {
	d.Strategy.MaxUnavailable = cmp.Or(current.Strategy.MaxUnavailable, d.Strategy.MaxUnavailable)
	if d.Strategy.ProgressDeadline > 0 { // it allowed only for the earlier delay
		d.Strategy.ProgressDeadline = min(d.Strategy.ProgressDeadline+max(0, current.DeregisterDelay-d.DeregisterDelay), Duration(MaxDeadline))
	}
	d.DeregisterDelay = cmp.Or(current.DeregisterDelay, d.DeregisterDelay)
	return d
}

// StartLimit returns the longest time that the spec's health checks allow for a start.
func (d *DeploySpec) StartLimit() (limit time.Duration) {
	for _, part := range d.Parts() {
		if check := part.Deploy.Health; check != nil {
			limit = max(limit, check.Deadline.D())
		}
	}
	return limit
}

func (d *DeploySpec) checkAvailability() error {
	if _, ok := d.Strategy.UnavailableLimit(1); !ok && d.Strategy.MaxUnavailable != "" {
		return Invalidf("deploy.strategy.max_unavailable", "%.40q: want a number of machines or a percentage, above zero", d.Strategy.MaxUnavailable)
	}
	if d.DeregisterDelay < 0 || d.DeregisterDelay.D() > maxDeregisterDelay {
		return Invalidf("deploy.deregister_delay", "%s is not between 0s and %s", d.DeregisterDelay, maxDeregisterDelay)
	}
	return nil
}

// Event types for access rules and approvals.
const (
	EventRulesApplied         = "rules.applied"         // Detail: which rules were applied, by whom, and in which region
	EventAppApproval          = "app.approval_changed"  // Detail: the old and the new requirement
	EventDeploymentApproved   = "deployment.approved"   // Detail: approvals given and required, and the plan
	EventDeploymentUnapproved = "deployment.unapproved" // its plan has changed
	EventDeploymentEmergency  = "deployment.emergency"  // Detail: the reason
)

// MaxApprovers bounds Approvers.Count.
const MaxApprovers = 10

// Approvers says who must approve a deployment. All must name the same plan.
type Approvers struct {
	Count     int      `json:"count"`
	Groups    []string `json:"groups,omitempty"`    // each approver must be in one of these; empty: anyone with the permission
	Submitter bool     `json:"submitter,omitempty"` // the submitter may approve too

	ExcludePusher bool `json:"exclude_pusher,omitempty"` // the person whose push caused the deployment may not approve it
	Stop          bool `json:"stop,omitempty"`           // stopping the app needs approval too
}

// extras describes the optional settings, for ApprovalText.
func (a *Approvers) extras() (text string) {
	if a.ExcludePusher {
		text += ", not by the pusher"
	}
	if a.Stop {
		text += ", also to stop the app"
	}
	return text
}

func (s *Strategy) checkApprovers() error {
	const field = "deploy.strategy.approvers"
	switch a := s.Approvers; {
	case a == nil:
		return nil
	case !s.Approval:
		return Invalidf(field, "requires approval: set approval = true")
	case a.Count < 1 || a.Count > MaxApprovers:
		return Invalidf(field+".count", "%d is not between 1 and %d", a.Count, MaxApprovers)
	}
	return checkItems(field+".groups", s.Approvers.Groups, checkSubject)
}

// ApprovalText describes the required approvals in human-readable form.
func (s *Strategy) ApprovalText() string {
	text := "one approval"
	switch a := s.Approvers; {
	case !s.Approval:
		return "no approval"
	case a != nil && a.Submitter:
		return fmt.Sprintf("approval by %d%s, the submitter included%s", a.Count, a.from(), a.extras())
	case a != nil:
		return fmt.Sprintf("approval by %d%s%s", a.Count, a.from(), a.extras())
	case s.ApprovalPlan:
		text += " that names its plan"
	}
	return text
}

func (a *Approvers) from() string {
	if len(a.Groups) == 0 {
		return ""
	}
	return " of group " + strings.Join(a.Groups, " or ")
}

// ApprovedBy returns the names of the approvers whose approvals count towards Approvers.
func (d *Deployment) ApprovedBy() []string {
	var names []string
	for _, a := range d.Approvals {
		names = append(names, a.By)
	}
	return names
}

// MissingApprovals says who has approved and who still must; "" if the app names no approvers.
func (d *Deployment) MissingApprovals() string {
	a := d.Spec.Deploy.Strategy.Approvers
	if a == nil {
		return ""
	}
	text := fmt.Sprintf("%d%s must approve", a.Count, a.from())
	if n := len(d.Approvals); n > 0 {
		text = fmt.Sprintf("approved by %s; %d more%s must approve", strings.Join(d.ApprovedBy(), ", "), a.Count-n, a.from())
	}
	if !a.Submitter && d.Actor != "" {
		text += ", but not " + d.Actor + ", who submitted it"
	}
	if from := d.From; a.ExcludePusher && from != nil && from.PusherEmail+from.Pusher != "" {
		text += ", and not " + cmp.Or(from.PusherEmail, from.Pusher) + ", who pushed the commit"
	}
	return text
}

// SameApproval reports whether two strategies demand the same approvals.
func (s *Strategy) SameApproval(o *Strategy) bool {
	return s.Approval == o.Approval && s.ApprovalPlan == o.ApprovalPlan && reflect.DeepEqual(s.Approvers, o.Approvers)
}
