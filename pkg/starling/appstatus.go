package starling

import "time"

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
	// GaveUp is as in Trial. It is set only while the app is unhealthy, or its last deployment is the failed rollback.
	GaveUp string `json:"gave_up,omitempty" doc:"Why automatic rollbacks have stopped, although the app has failed"`

	// Census counts the machines by the release that they run.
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
	// Suspicion describes a wave whose traffic suggested a regression, but not conclusively. It is dropped some time after the deployment's end.
	Suspicion string `json:"suspicion,omitempty"`

	Kind     DeploymentKind     `json:"kind,omitempty"`
	Branch   string             `json:"branch,omitempty"`
	Standing DeploymentStanding `json:"standing,omitzero"`
}
