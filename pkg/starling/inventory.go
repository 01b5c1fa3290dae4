package starling

// Inventory summarizes a region's records for another region, which responds with the Differences.
type Inventory struct {
	Index       uint64                `json:"index"`                 // of the last batch from the other region
	Apps        map[string]AppSummary `json:"apps"`                  // of all homes, including deleted apps
	Tokens      []string              `json:"tokens,omitempty"`      // the other region's valid tokens
	Deployments []string              `json:"deployments,omitempty"` // its finished deployments from before its last restore
}

// AppSummary is an app's entry in an Inventory.
type AppSummary struct {
	Home     string      `json:"home"`
	Epoch    uint64      `json:"epoch"`
	Revision uint64      `json:"revision"`
	Identity AppIdentity `json:"identity,omitzero"`
	Stub     bool        `json:"stub,omitempty"`
	Deleted  bool        `json:"deleted,omitempty"`
	HasGoal  bool        `json:"has_goal,omitempty"`
	Digest   Digest      `json:"digest,omitzero"` // of its record versions; only if the other region is its home
}

// Differences is what a region must change to agree with Region.
type Differences struct {
	Region      string       `json:"region"`
	Apps        []AppRecords `json:"apps,omitempty"`
	Takeovers   []*Takeover  `json:"takeovers,omitempty"`   // by the asking region, which must not use their epochs again
	Tokens      []string     `json:"tokens,omitempty"`      // that Region does not have
	Deployments []string     `json:"deployments,omitempty"` // that Region does not have
}

// AppRecords is all that a region needs to be an app's home.
type AppRecords struct {
	App       App         `json:"app"`
	Goal      *Goal       `json:"goal,omitempty"`
	Releases  []*Release  `json:"releases,omitempty"`
	Secrets   []*Secret   `json:"secrets,omitempty"`
	Artifacts []*Artifact `json:"artifacts,omitempty"`
}
