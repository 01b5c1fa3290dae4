package fleet

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// removeReplaced frees a revoked machine's name for its successor, and records that its key stays refused.
func (s *Service) removeReplaced(ctx context.Context, name string) error {
	actor := "machine:" + name
	_, err := s.replica.Propose(ctx, actor, raftfsm.TypeMachineRemove, raftfsm.MachineRemove{Name: name, Force: true, Replaced: true})
	return err
}

// checkNotReplaced refuses a machine whose name a later enrolment has taken. It keeps a replaced host from returning by
// accident. The request needs no verification here, because it can only exclude its sender.
func checkNotReplaced(v raftfsm.View, req *rpc.RegisterRequest) error {
	if v.Replaced(req.Name, req.CertKey) || enrolledEarlier(v, req) {
		return fmt.Errorf("machine %s was replaced by another host: erase this one, or join it under another name: %w", req.Name, starling.ErrConflict)
	}
	return nil
}

// enrolledEarlier reports whether the request's receipt is older than the enrolment of its name with another key.
func enrolledEarlier(v raftfsm.View, req *rpc.RegisterRequest) bool {
	m, ok := v.Machine(req.Name)
	if !ok || m.Key.IsZero() || m.Key == req.CertKey || req.Receipt == nil {
		return false
	}
	var r receipt // lostEnrolment reports an invalid one
	return json.Unmarshal(req.Receipt.Payload, &r) == nil && r.Machine != nil && r.Machine.Key == req.CertKey && r.Machine.EnrolledAt.Before(m.EnrolledAt)
}
