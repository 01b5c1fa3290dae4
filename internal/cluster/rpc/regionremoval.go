package rpc

import "time"

// QueryFloor is the parameter of RouteIntroduce with the caller's raftfsm.View.RestoredAt.
const QueryFloor = "floor"

// RegionRemoval is raftfsm.RegionRemoval on the wire.
type RegionRemoval struct {
	Floor uint64    `json:"floor,omitempty"`
	At    time.Time `json:"at"`
}
