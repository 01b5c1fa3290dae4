package starling

import "time"

// Condition is how an app does now, by its machines' last reports.
type Condition string

// The conditions. Of two that hold, an app has the first.
const (
	ConditionAiling     Condition = "ailing"     // it crashes or fails its check on some machine
	ConditionUndeployed Condition = "undeployed" // no machine was let run it yet
	ConditionStopped    Condition = "stopped"
	ConditionUnknown    Condition = "unknown"  // it has no live machine in the regions that answer, and some do not
	ConditionDown       Condition = "down"     // it has no live machine
	ConditionMixed      Condition = "mixed"    // a roll-out has failed and was left as it is
	ConditionUpdating   Condition = "updating" // machines switch to a release, or start it
	ConditionHealthy    Condition = "healthy"
)

// AppStatusList tells how apps stand.
type AppStatusList struct {
	Apps    []AppStatus `json:"apps"`    // by name
	Unheard []string    `json:"unheard"` // regions that did not answer: their machines are not counted
}

// AppStatus tells what runs of an app, where, how well, and what comes next.
type AppStatus struct {
	Name        string       `json:"name"`
	Home        string       `json:"home"`
	Environment *Environment `json:"environment,omitempty"`
	Condition   Condition    `json:"condition"`
	AilingSince time.Time    `json:"ailing_since,omitzero"`
	Regions     []AppRegion  `json:"regions"` // in which it has machines, by name

	Release *DeploymentBrief `json:"release,omitempty"` // that brought the newest release
	Next    *DeploymentBrief `json:"next,omitempty"`    // under way, or first in the queue
	Behind  int              `json:"behind,omitempty"`  // deployments that wait behind Next
	Failed  *DeploymentBrief `json:"failed,omitempty"`  // the newest deployment, if it has failed
}

// AppRegion counts an app's machines in a region, whichever release they run.
type AppRegion struct {
	Name     string `json:"name"`
	Machines int    `json:"machines"` // alive and targeted
	Healthy  int    `json:"healthy"`
	Ailing   int    `json:"ailing,omitempty"`
	Absent   int    `json:"absent,omitempty"`

	ProxyErrors *ProxyErrors `json:"proxy_errors,omitempty"`
}

// DeploymentBrief is what a list of apps tells of a deployment.
type DeploymentBrief struct {
	ID         string    `json:"id"`
	Phase      Phase     `json:"phase"`
	PhaseAt    time.Time `json:"phase_at"`
	Paused     bool      `json:"paused,omitempty"`
	Frozen     string    `json:"frozen,omitempty"` // which freeze holds it, for people
	Actor      string    `json:"actor,omitempty"`  // empty: its record is kept no longer
	SHA        string    `json:"sha,omitempty"`
	Ref        string    `json:"ref,omitempty"`
	Image      string    `json:"image,omitempty"`
	Commit     *Commit   `json:"commit,omitempty"` // if a build has recorded it
	Artifact   Digest    `json:"artifact,omitzero"`
	RollbackOf string    `json:"rollback_of,omitempty"`
	Order      Order     `json:"order,omitempty"`
}
