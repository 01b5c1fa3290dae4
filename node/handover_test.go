package node

import (
	"errors"
	"testing"
)

// Who asks a follower to have the lead handed over hears that it was, though the leader that answers is none any more.
func TestHandoverAskedOfAFollower(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, patient())
	for range 5 {
		l := r.leader()
		if err := r.follower(l).api().TransferLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		r.eventually("another server leads", func() error {
			if r.leads() == l {
				return errors.New("the same server leads")
			}
			return nil
		})
	}
}
