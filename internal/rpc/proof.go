package rpc

import (
	"github.com/starlingdeploy/starling/pkg/starling"
)

// ProofRequest asks what may be promoted from an app.
type ProofRequest struct {
	App    string `json:"app"`
	Since  string `json:"since,omitempty"`  // the commit that it would replace
	Attest bool   `json:"attest,omitempty"` // statements of provenance are wanted
}

// Proof is the answer: a release, or why there is none.
type Proof struct {
	Unproven     string                      `json:"unproven,omitempty"`
	Release      starling.EnvironmentRelease `json:"release,omitzero"`
	Commits      *starling.CommitLog         `json:"commits,omitempty"`
	Attestations []string                    `json:"attestations,omitempty"` // envelopes
}

// GoalHealth is how a region's machines are with the goal that it has of an app.
type GoalHealth struct {
	Generation starling.Generation `json:"generation"`
	Targets    int                 `json:"targets"`
	Healthy    int                 `json:"healthy"`
	Unwell     int                 `json:"unwell"` // failed or ailing
}
