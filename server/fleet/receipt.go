package fleet

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const receiptContext = "starling/1 enrolment receipt"

// receipt is a machine's roster entry, signed by a server and stored by the machine. Servers that have lost the
// entry take the machine's key and granted tags from it, and so need not trust the machine.
type receipt struct {
	Machine  *starling.Machine `json:"machine"`
	SignedAt time.Time         `json:"signed_at"`
}

// signReceipt returns nil for a machine that did not enrol.
func (s *Service) signReceipt(m *starling.Machine) (*rpc.SignedText, error) {
	if s.replica.Credentials == nil || m.Key.IsZero() {
		return nil, nil
	}
	payload, err := json.Marshal(receipt{m, s.replica.Now()})
	if err != nil {
		return nil, fmt.Errorf("enrolment receipt of %s: %w", m.Name, err)
	}
	c := s.replica.Credentials()
	return &rpc.SignedText{Payload: payload, Signature: c.SignText(receiptContext, payload), Chain: c.Chain()}, nil
}

// lostEnrolment returns the entry in a machine's receipt if the state has lost it, and otherwise nil.
func (s *Service) lostEnrolment(name string, signed *rpc.SignedText) (*starling.Machine, error) {
	if signed == nil || s.replica.Credentials == nil {
		return nil, nil
	}
	var r receipt
	if err := json.Unmarshal(signed.Payload, &r); err != nil {
		return nil, err
	}
	if r.Machine == nil || r.Machine.Name != name {
		return nil, fmt.Errorf("it is for a different machine: %w", starling.ErrForbidden)
	}
	if !s.replica.View().LostEnrolment(r.Machine, s.replica.Now()) {
		return nil, nil
	}
	by, err := s.replica.Credentials().VerifyText(receiptContext, signed.Payload, signed.Signature, signed.Chain, r.SignedAt)
	if err != nil {
		return nil, err
	}
	if !by.Has(starling.RoleServer) || by.Region != s.replica.Region {
		return nil, fmt.Errorf("its signer %s is not a server of this region: %w", by, starling.ErrForbidden)
	}
	return r.Machine, nil
}
