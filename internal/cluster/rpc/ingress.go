package rpc

import "time"

// IngressPools is the response of RouteIngress: where a region serves the apps that have host names.
type IngressPools struct {
	Apps map[string]AppPools `json:"apps,omitempty"`
}

// AppPools has a pool for each process of an app.
type AppPools struct {
	Pools   map[string]Pool `json:"pools,omitempty"`
	Privacy string          `json:"privacy,omitempty"` // as in Endpoints
}

// Pool is the addresses of a process.
type Pool struct {
	Addresses []string `json:"addresses"` // HOST:PORT, sorted
	// Unconfirmed says that none is known to be healthy. Such addresses are used only if no region has others.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
	// Release is the deployment that one of them runs. Mixed says that others run another, or are about to.
	Release string `json:"release,omitempty"`
	Mixed   bool   `json:"mixed,omitempty"`
}

// IngressHandover is the response of RouteIngressHandover: what a leader's successor needs to answer the ingress.
type IngressHandover struct {
	Regions map[string]map[string]AppPools `json:"regions,omitempty"` // by region and app
	Polls   map[string]IngressPoll         `json:"polls,omitempty"`   // by client
}

// IngressPoll is a client's last poll, and how many came in a row.
type IngressPoll struct {
	At    time.Time `json:"at"`
	Count int       `json:"count"`
}
