package starling

import (
	"cmp"
	"time"
)

// AppCensus compares what an app's machines report with the release that they should run. It counts each machine once: every target,
// and every other machine that still runs the app or may do so.
type AppCensus struct {
	// Deployment is the ID of the deployment of the wanted release. That is the newest release until the next deployment starts to roll out.
	// It is empty if nothing should run.
	Deployment string `json:"deployment,omitempty"`
	CensusCounts
	Regions []RegionCensus `json:"regions"` // by name
	// Converged says that all machines are known to run the wanted release, and are healthy. Otherwise Problems says why not.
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
