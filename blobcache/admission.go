package blobcache

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// admissionPolicy says how swarm.Admission applies to a request.
type admissionPolicy int

const (
	admitToSlot   admissionPolicy = iota // any free slot will do: the requester is not part of a swarm
	admitOrWait                          // the request waits until it is admitted
	admitOrRefuse                        // the answer is busy unless the request is admitted at once
)

// policyFor chooses the policy for a request. Only machines refuse, because their neighbours have other sources.
// Agents that do not ask for frames are of the first release, which counts a busy answer as a failure.
func (s *Server) policyFor(peer starling.Identity, q request) admissionPolicy {
	switch {
	case q.role != starling.RoleMachine || peer.Region != s.cfg.Region:
		return admitToSlot
	case s.cfg.Store != nil || q.op != opGetFrame || q.artifact.IsZero():
		return admitOrWait
	}
	return admitOrRefuse
}

// running returns the backlog of the uploads that hold a slot. The caller holds mu.
func (q *turns) running() swarm.Backlog {
	var b swarm.Backlog
	for _, t := range q.holders {
		b.AddRunning(&q.pace, t.bytes, t.sent, time.Since(t.began))
	}
	return b
}

func (q *turns) admits(t *turn, b swarm.Backlog) bool {
	return t.policy == admitToSlot || q.admission.Admits(time.Since(q.epoch), q.slots, b, t.bytes)
}

// refusal returns a BusyError if t should not join the queue. The first request for each artifact may always
// wait, so that priorities and fairness between artifacts are decided in the queue. The caller holds mu.
func (q *turns) refusal(t *turn, artifact starling.Digest) error {
	if t.policy != admitOrRefuse || q.lanes[artifact] == nil {
		return nil
	}
	b := q.running()
	for _, l := range q.lanes {
		for _, waiting := range l.waiting {
			b.AddWaiting(waiting.bytes)
		}
	}
	if q.admits(t, b) {
		return nil
	}
	return &BusyError{After: b.RetryAfter().Round(time.Millisecond)}
}
