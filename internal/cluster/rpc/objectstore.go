package rpc

// RouteStoreReport is called periodically by servers and caches. The handler refuses other roles.
var RouteStoreReport = Route[StoreReport, StoreAdvice]{Pattern: "POST /rpc/v1/store/report", Leader: true, MaxBytes: 64 << 10}

// StoreReport describes a node's access to the object store.
type StoreReport struct {
	Configured bool     `json:"configured"`           // it has an object_store block
	Error      string   `json:"error,omitempty"`      // why it cannot read the store
	SavedKeys  []string `json:"saved_keys,omitempty"` // see package savedkeys; servers only
}

// StoreAdvice is the leader's response to a StoreReport.
type StoreAdvice struct {
	Configured bool     `json:"configured"`           // the leader has an object_store block
	Sample     string   `json:"sample,omitempty"`     // the prefix of a stored object, for probes
	SavedKeys  []string `json:"saved_keys,omitempty"` // of all servers; for servers only
}
