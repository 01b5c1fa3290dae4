package starling

import (
	"cmp"
	"slices"
	"time"
)

// Condition is an app's current state, according to its machines' latest reports.
type Condition string

// Values of Condition. If several apply, the first one is reported.
const (
	ConditionAiling     Condition = "ailing"     // it crashes or fails its check on some machine
	ConditionUndeployed Condition = "undeployed" // no machine has been allowed to run it yet
	ConditionStopped    Condition = "stopped"
	ConditionUnknown    Condition = "unknown"  // some regions or cells do not answer, and the others have no live machine for it
	ConditionDown       Condition = "down"     // it has no live machine
	ConditionMixed      Condition = "mixed"    // a roll-out failed and was not reverted
	ConditionUpdating   Condition = "updating" // machines switch to a release, or start it
	ConditionHealthy    Condition = "healthy"
)

// AppStatusList holds the status of several apps.
type AppStatusList struct {
	Apps    []AppStatus `json:"apps"`    // by name
	Unheard []string    `json:"unheard"` // regions that did not answer: only Census counts their machines
	// Deleted are deleted apps that machines still run, or may, by name. It includes apps that only other regions know.
	Deleted []AppStatus `json:"deleted,omitempty"`
	// Totals is set if Apps is filtered or paged. It counts the apps that match the search, by group.
	Totals map[string]int `json:"totals,omitempty"`
}

// AppStatus summarizes an app's release, its health in each region, and its pending deployments.
type AppStatus struct {
	Name        string       `json:"name"`
	Home        string       `json:"home"`
	Environment *Environment `json:"environment,omitempty"`
	Condition   Condition    `json:"condition"`
	AilingSince time.Time    `json:"ailing_since,omitzero"`
	Regions     []AppRegion  `json:"regions"` // regions in which it has machines, sorted by name

	// Cordoned counts the cordoned machines on which the app is healthy. Regions does not include them.
	Cordoned int `json:"cordoned,omitempty"`
	// Reverting is set until the machines have returned to the previous release, whatever Condition says.
	Reverting *Reverting `json:"reverting,omitempty"`
	// GaveUp is set while the app is unhealthy, or its last deployment is the failed rollback.
	GaveUp string `json:"gave_up,omitempty" doc:"Why automatic rollbacks have stopped, although the app has failed"`

	// Census says what the machines run.
	Census *AppCensus `json:"census,omitempty"`
	// Traffic is the sum of the regions. It is nil without the HTTP proxy.
	Traffic *AppTraffic `json:"traffic,omitempty"`

	Release *DeploymentBrief `json:"release,omitempty"` // the deployment of the newest release
	Next    *DeploymentBrief `json:"next,omitempty"`    // under way, or first in the queue
	Waits   []Wait           `json:"waits,omitempty"`   // of Next
	Behind  int              `json:"behind,omitempty"`  // deployments that wait behind Next
	Failed  *DeploymentBrief `json:"failed,omitempty"`  // the newest deployment, if it has failed

	Groups []string `json:"groups,omitempty" doc:"The values of show that select it. Set only in a filtered or paged list"`
}

// AppRegion counts an app's machines in a region, whichever release they run.
type AppRegion struct {
	Name     string `json:"name"`
	Machines int    `json:"machines"` // alive and targeted
	Healthy  int    `json:"healthy"`
	Ailing   int    `json:"ailing,omitempty"`
	Absent   int    `json:"absent,omitempty"`

	ProxyErrors *ProxyErrors `json:"proxy_errors,omitempty"`
	Traffic     *AppTraffic  `json:"traffic,omitempty"`
}

// DeploymentBrief is the summary of a deployment in an AppStatus.
type DeploymentBrief struct {
	ID          string    `json:"id"`
	Phase       Phase     `json:"phase"`
	PhaseAt     time.Time `json:"phase_at"`
	Paused      bool      `json:"paused,omitempty"`
	Frozen      string    `json:"frozen,omitempty"` // describes the freeze window that blocks it
	Actor       string    `json:"actor,omitempty"`  // empty if the deployment's record was deleted
	SHA         string    `json:"sha,omitempty"`
	Ref         string    `json:"ref,omitempty"`
	Image       string    `json:"image,omitempty"`
	ImageDigest Digest    `json:"image_digest,omitzero"`
	Container   bool      `json:"container,omitempty"` // it runs an image, whether imported, built or pushed
	Commit      *Commit   `json:"commit,omitempty"`    // if a build has recorded it
	Artifact    Digest    `json:"artifact,omitzero"`
	RollbackOf  string    `json:"rollback_of,omitempty"`
	Order       Order     `json:"order,omitempty"`

	WatchedUntil   time.Time `json:"watched_until,omitzero"`    // only while it is being watched
	RollbackReason string    `json:"rollback_reason,omitempty"` // only of an automatic rollback
	// Suspicion describes a wave whose traffic pointed to harm without showing it. It is dropped some time after the deployment's end.
	Suspicion string `json:"suspicion,omitempty"`

	Kind     DeploymentKind     `json:"kind,omitempty"`
	Branch   string             `json:"branch,omitempty"`
	Standing DeploymentStanding `json:"standing,omitzero"`
}

// AppTraffic summarizes the HTTP requests that an app's proxies have counted.
type AppTraffic struct {
	Releases []TrafficSummary `json:"releases" doc:"Newest first"`
	NoData   int              `json:"no_data" doc:"Live machines that report no counts. They may have errors"`
	Unheard  []string         `json:"unheard,omitempty" doc:"Regions that did not answer, whose machines are not counted"`
}

// TrafficSummary is the traffic of one release in the last minute, or before it was replaced.
type TrafficSummary struct {
	Deployment string  `json:"deployment"`
	Machines   int     `json:"machines" doc:"Machines that run it and report counts"`
	Replaced   bool    `json:"replaced,omitempty" doc:"It no longer runs. The figures are from before the switch, not from the last minute"`
	Requests   int64   `json:"requests"`
	Errors     int64   `json:"errors"`
	Canceled   int64   `json:"canceled,omitempty" doc:"Other requests whose client left before the end of the response"`
	MedianMS   float64 `json:"median_ms,omitempty" doc:"Of visitors' successful requests; omitted if there were none"`
	P99MS      float64 `json:"p99_ms,omitempty"`

	ClosedRoute int64 `json:"closed_route,omitempty" doc:"Requests to routes that the previous release served, and that now refuse all visitors"`
}

// TrafficFor returns the app's traffic if it concerns a deployment, and otherwise nil.
func (s *AppStatus) TrafficFor(deployment string) *AppTraffic {
	current := s.Release != nil && s.Release.ID == deployment || s.Next != nil && s.Next.ID == deployment && s.Next.Phase == PhaseRollingOut
	if current || s.Traffic != nil && slices.ContainsFunc(s.Traffic.Releases, func(r TrafficSummary) bool { return r.Deployment == deployment }) {
		return s.Traffic
	}
	return nil
}

// Event types about a release after its deployment has ended.
const (
	EventDeploymentUnhealthy = "deployment.unhealthy" // nothing reverts it; Detail: why, and the rollback command
	EventDeploymentReverted  = "deployment.reverted"  // its watch has started a rollback; Detail: which, and why
)

// Ailing counts the machines on which a release has turned unhealthy but has not yet been declared failed.
type Ailing struct {
	Machines int             `json:"machines"`
	Samples  []FailureSample `json:"samples,omitempty"` // MaxFailureSamples at most
}

// Add merges the counts of disjoint sets of machines. Nil means none.
func (a *Ailing) Add(o *Ailing) *Ailing {
	switch {
	case a == nil:
		return o
	case o == nil:
		return a
	}
	return &Ailing{a.Machines + o.Machines, firstSamples(a.Samples, o.Samples)}
}

// firstSamples keeps the first few by region and name, so that the same ones are named each time.
func firstSamples(a, b []FailureSample) []FailureSample {
	s := slices.Concat(a, b)
	slices.SortFunc(s, func(a, b FailureSample) int {
		return cmp.Or(cmp.Compare(a.Region, b.Region), cmp.Compare(a.Node, b.Node))
	})
	return s[:min(len(s), MaxFailureSamples)]
}

// Ailment describes an app that is unhealthy on machines of one region after a successful deployment there: its
// release crashes, fails its health check or its requests, or is no longer restarted.
type Ailment struct {
	App        string          `json:"app"`
	Region     string          `json:"region"`
	Deployment string          `json:"deployment"` // the deployment of the current release, or of the one being reverted
	Generation Generation      `json:"generation"`
	Artifact   Digest          `json:"artifact,omitzero"`
	Machines   int             `json:"machines"`          // unhealthy machines
	Targets    int             `json:"targets"`           // machines that should run the app
	Since      time.Time       `json:"since"`             // when the region's leader first noticed, or the machines did before its election
	Samples    []FailureSample `json:"samples,omitempty"` // some of the machines, with the reason
	// Rollback is the command that restores the previous release. It is empty if there is none, during a busy warm-up,
	// while a rollback or revert is in progress, or after automatic rollbacks have stopped.
	Rollback string `json:"rollback,omitempty"`
	// Excused says that these machines do not count against the release, for example because they are starting. Rollback is then empty.
	Excused bool `json:"excused,omitempty"`
	// Reverting says that Deployment has been withdrawn, and that its machines are returning to the previous release.
	Reverting bool `json:"reverting,omitempty"`
	// Privacy is set only between regions, for a private app. They use it to check that they agree on its permissions.
	Privacy string `json:"privacy,omitempty"`
}

// StillRunningText precedes, in a machine's reason, a problem of the release that its goal has yet to replace.
const StillRunningText = "the release still running: "

// AppCensus compares what an app's machines report with what was asked for. It counts each machine once: every target,
// and every other machine that still runs the app or may do so.
type AppCensus struct {
	// Deployment brought the wanted release. That is the newest release until the next deployment starts to roll out.
	// It is empty if nothing should run.
	Deployment string `json:"deployment,omitempty"`
	CensusCounts
	Regions []RegionCensus `json:"regions"` // by name
	// Converged says that everything is known to run what was asked for, and is healthy. Otherwise Problems says why not.
	Converged bool     `json:"converged"`
	Problems  []string `json:"problems,omitempty"`
	// ProblemDetails has one entry for each of Problems.
	ProblemDetails []CensusProblem `json:"problem_details,omitempty"`
}

// CensusProblem is one thing that keeps an app from being converged. Region and Reason are set if it is about a region's machines.
type CensusProblem struct {
	Region string       `json:"region,omitempty"`
	Reason CensusReason `json:"reason,omitempty"`
	Text   string       `json:"text"` // the whole sentence
}

// CensusCounts divides machines by what they run. Total is the sum of the other fields.
type CensusCounts struct {
	Total   int `json:"total"`
	Wanted  int `json:"wanted"`
	Other   int `json:"other"` // another release, or none
	Unknown int `json:"unknown"`
}

// RegionCensus is one region's part of an AppCensus.
type RegionCensus struct {
	Name string `json:"name"`
	CensusCounts
	Unhealthy int `json:"unhealthy,omitempty"` // among Wanted
	// Silent says that the region did not answer. Its last known total then counts as unknown.
	Silent     bool           `json:"silent,omitempty"`
	ReportedAt time.Time      `json:"reported_at,omitzero"` // zero: the region has never answered this server
	Others     []MachineGroup `json:"others,omitempty"`     // add up to Other
	Unknowns   []MachineGroup `json:"unknowns,omitempty"`   // add up to Unknown
}

// MachineGroup counts machines that, for the same reason, are not known to run the wanted release.
type MachineGroup struct {
	Machines   int          `json:"machines"`
	Reason     CensusReason `json:"reason"`
	Example    string       `json:"example,omitempty"`    // the name of one machine
	Deployment string       `json:"deployment,omitempty"` // of the release that they run, if they report it
	Artifact   Digest       `json:"artifact,omitzero"`    // zero: they run nothing, or are unknown
	Since      time.Time    `json:"since,omitzero"`       // the group has had unknown machines at least since then
}

// CensusReason says why machines are not known to run the wanted release. Later releases may add values.
type CensusReason string

// Reasons for running another release.
const (
	CensusBehind      CensusReason = "behind"       // the machine has not taken up the current goal
	CensusGoalDiffers CensusReason = "goal_differs" // its region and the answering server have different goals
	CensusHeld        CensusReason = "held"         // its region waits for its region hook
	CensusWaiting     CensusReason = "waiting"      // its wave has not started
	CensusFetching    CensusReason = "fetching"
	CensusSwitching   CensusReason = "switching"
	CensusFailed      CensusReason = "failed"
	CensusBroken      CensusReason = "broken"   // see NodeFault
	CensusCordoned    CensusReason = "cordoned" // or being drained
	CensusUntargeted  CensusReason = "untargeted"
	CensusStopped     CensusReason = "stopped" // the app should run nowhere
	CensusDeleted     CensusReason = "deleted"
)

// Reasons for being unknown.
const (
	CensusAbsent       CensusReason = "absent"
	CensusUnreported   CensusReason = "unreported" // the machine is alive, but its report has not arrived
	CensusTruncated    CensusReason = "truncated"  // too many different releases run to list them all
	CensusRegionSilent CensusReason = "region_silent"
	CensusTakenOver    CensusReason = "taken_over"
)

// CensusUnhealthy is the reason of a CensusProblem about machines that run the wanted release, but are unhealthy.
const CensusUnhealthy CensusReason = "unhealthy"

var censusTexts = map[CensusReason]string{
	CensusBehind:       "not caught up yet",
	CensusGoalDiffers:  "the region and this server have different goals",
	CensusHeld:         "held until the region's hook has run",
	CensusWaiting:      "waiting for a later wave",
	CensusFetching:     "fetching the wanted release",
	CensusFailed:       "the switch failed",
	CensusBroken:       "a broken machine cannot switch; repair it, or drain it to stop its apps",
	CensusCordoned:     "cordoned or draining",
	CensusUntargeted:   "no longer targeted",
	CensusStopped:      "the app should not run",
	CensusDeleted:      "the app was deleted",
	CensusUnreported:   "no report yet",
	CensusTruncated:    "too many different releases to list",
	CensusRegionSilent: "the region does not answer",
	CensusTakenOver:    "the region was taken over and does not answer",
}

// Text describes the reason in a few words.
func (r CensusReason) Text() string { return cmp.Or(censusTexts[r], string(r)) }
