package deploy

import (
	"context"
	"fmt"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// Every region holds all of a cluster's apps, so these limits are the cluster's.
const (
	// MaxApps leaves room below rpc.MaxCellApps for deleted apps, and for those that several regions create at once.
	MaxApps = 15_000
	// maxGoalBytes leaves room below rpc.MaxListBytes for base64, and for goals that grow.
	maxGoalBytes = rpc.MaxListBytes / 2
)

// whyFull names the limit that the cluster has reached, or returns "".
func (s *Service) whyFull() string {
	if v := s.replica.View(); v.CountApps() >= MaxApps && len(v.Apps()) >= MaxApps {
		return fmt.Sprintf("the cluster has reached its limit of %d apps, counting each environment", MaxApps)
	}
	if s.cfg.GoalBytes() >= maxGoalBytes {
		return fmt.Sprintf("the deploy blocks of the cluster's apps have reached their limit of %d MiB", maxGoalBytes>>20)
	}
	return ""
}

const fullHint = "delete unused apps, or start another cluster"

// checkRoom refuses a new app in a full cluster.
func (s *Service) checkRoom(app string) error {
	if _, exists := s.replica.App(app); exists {
		return nil
	}
	if why := s.whyFull(); why != "" {
		return fmt.Errorf("%w: %s: %s", starling.ErrConflict, why, fullHint)
	}
	return nil
}

// LimitWarnings names the limit on apps, if the cluster has reached it.
func (s *Service) LimitWarnings() (out []starling.Warning) {
	if why := s.whyFull(); why != "" {
		out = append(out, starling.Warning{Kind: starling.WarningLimit, Subject: "apps", Text: why, Hint: fullHint})
	}
	return out
}

// raiseArtifactLimit stops counting releases against the limit of artifact records, once they come near it.
func (s *Service) raiseArtifactLimit(ctx context.Context, t *replica.Term) (err error) {
	if s.replica.View().NearsArtifactLimit() {
		_, err = s.replica.Propose(ctx, t.Actor(), raftfsm.TypeArtifactLimitRaise, raftfsm.ArtifactLimitRaise{})
	}
	return err
}
