package access

import (
	"context"
	"crypto/subtle"
	"fmt"
	"os"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// resetWithin is how long a reset proof is valid.
const resetWithin = 5 * time.Minute

// ResetToken implements httpapi.Access. The reset file holds only the proof's digest, so read access to it is not enough.
func (s *Service) ResetToken(ctx context.Context, proof string) (*starling.IssuedToken, error) {
	if err := s.spendProof(proof); err != nil {
		s.replica.Logger.Debug("refused a reset of tokens", "err", err)
		return nil, starling.Advise(fmt.Errorf("the data_dir of server %s does not contain this proof: %w", s.replica.Name, starling.ErrForbidden),
			"run starling acl reset on a server, with its data_dir and its own address as --addr")
	}
	s.replica.Logger.Warn("issuing an operator token to a caller who proved write access to this server's disk")
	if t := s.replica.LeaderTerm(); t != nil {
		return s.resetBy(ctx, s.replica.Name)
	}
	leader := rpc.NewClient(s.replica.Router.ToLeader(s.replica.Region))
	return rpc.RouteReset.Call(ctx, leader, struct{}{})
}

// spendProof verifies and consumes a proof. Among concurrent calls, only the one that removes the file succeeds.
func (s *Service) spendProof(proof string) error {
	info, err := os.Stat(s.cfg.ResetFile)
	if err != nil {
		return err
	}
	want := starling.DigestOf([]byte(proof)).String()
	if info.Size() != int64(len(want)) || s.replica.Now().Sub(info.ModTime()) > resetWithin {
		return fmt.Errorf("%s does not contain a digest, or is older than %s", s.cfg.ResetFile, resetWithin)
	}
	have, err := os.ReadFile(s.cfg.ResetFile)
	if err != nil {
		return err
	}
	if subtle.ConstantTimeCompare(have, []byte(want)) != 1 {
		return fmt.Errorf("%s contains a different proof", s.cfg.ResetFile)
	}
	return os.Remove(s.cfg.ResetFile)
}

func (s *Service) resetBy(ctx context.Context, server string) (*starling.IssuedToken, error) {
	return s.CreateToken(ctx, "reset:"+server, starling.NewToken{Name: "reset", Role: starling.ACLOperator})
}

func (s *Service) serveReset(ctx context.Context, c *rpcapi.Caller, _ struct{}) (*starling.IssuedToken, error) {
	return s.resetBy(ctx, c.Name)
}
