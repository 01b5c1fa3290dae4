package swarmsim

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// QUICPayloadShare converts a link's rate to the payload rate that Config takes. Headers are 5.4% of quic-go's
// bytes, and acknowledgements 1.4% (measured at 50 Mbit/s).
const QUICPayloadShare = 1 - 0.054 - 0.014

// Before a machine asks for a chunk, the goal travels down one tree (package cell) and the manifest down another
// (package agent). Every edge is taken to need a new connection.
const (
	goalChildren     = 8
	manifestRoots    = 4
	manifestChildren = 8

	commitTrips         = 4    // round trips for Raft to commit the submission and the goal, and to tell a relay
	handshakeTrips      = 2    // for QUIC, and the first stream's greeting
	exchangeTrips       = 2    // an offer or a wait, and then the request
	handshakeBytes      = 6000 // in each direction
	goalBytes           = 2000
	manifestBytesAChunk = 40 // file entries are not included
)

// connectTime returns how long it takes to link two machines.
func (w *world) connectTime(a, b int32) time.Duration {
	if !w.cfg.Startup {
		return 3 * w.latency(a, b)
	}
	return 2*handshakeTrips*w.latency(a, b) + span(2*handshakeBytes, w.cfg.UpRate)
}

// delayStarts postpones each machine of a cell until it has the goal and the manifest.
func (w *world) delayStarts(c cell) {
	trip, machines := 2*w.cfg.ZoneLatency, w.machines[c.begin:c.end]
	edge := func(siblings, bytes int) time.Duration { // siblings share their parent's uplink
		return (handshakeTrips+exchangeTrips)*trip + span(int64(min(siblings, len(machines))*(handshakeBytes+bytes)), w.cfg.UpRate)
	}
	names, ready := make([]string, len(machines)), map[string]time.Duration{}
	for i := range machines {
		parent := commitTrips * trip
		if i >= goalChildren {
			parent = ready[names[i/goalChildren-1]]
		}
		names[i] = machines[i].name
		ready[names[i]] = parent + edge(goalChildren, goalBytes)
	}
	order := starling.Rendezvous(w.jobs[0].artifact, names, len(names))
	for i, name := range order {
		siblings := manifestRoots
		if i >= manifestRoots {
			siblings, ready[name] = manifestChildren, max(ready[name], ready[order[(i-manifestRoots)/manifestChildren]])
		}
		ready[name] += edge(siblings, manifestBytesAChunk*w.cfg.Chunks)
		w.machines[w.named(name)].startsAt += ready[name]
	}
}
