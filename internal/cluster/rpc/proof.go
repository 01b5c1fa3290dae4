package rpc

import "github.com/starlingdeploy/starling/pkg/starling"

// ProofRequest requests the release that may be promoted from an app.
type ProofRequest struct {
	App    string `json:"app"`
	Since  string `json:"since,omitempty"`  // the commit that the release would replace
	Attest bool   `json:"attest,omitempty"` // include provenance attestations
}

// Proof is the response to a ProofRequest: a release, or the reason why there is none.
type Proof struct {
	Unproven     string                      `json:"unproven,omitempty"`
	Release      starling.EnvironmentRelease `json:"release,omitzero"`
	Commits      *starling.CommitLog         `json:"commits,omitempty"`
	Attestations []string                    `json:"attestations,omitempty"` // envelopes
	PushedBy     starling.Origin             `json:"pushed_by,omitzero"`
	// BuiltSHA is the commit in the release's own attestation. With source.paths, it may precede the release's commit.
	BuiltSHA string `json:"built_sha,omitempty"`
	// MayBeReused says that the app has source.paths, so the artifact may have been built from an earlier commit.
	MayBeReused bool `json:"may_be_reused,omitempty"`
}

// GoalHealth counts a region's machines by health, for the region's current goal of an app.
type GoalHealth struct {
	Generation starling.Generation `json:"generation"`
	Targets    int                 `json:"targets"`
	Healthy    int                 `json:"healthy"`
	Unwell     int                 `json:"unwell"` // failed or ailing
}
