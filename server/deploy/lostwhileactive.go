package deploy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/replica"
)

const lossCheckEvery = 10 * time.Second

// failLost returns a job that fails the deployments whose files were lost, or found damaged, after their submission.
// Two consecutive checks must agree, because one check does not see all copies at the same instant.
func (s *Service) failLost() func(context.Context, *replica.Term) error {
	var gone map[string]bool
	return func(ctx context.Context, t *replica.Term) (failed error) {
		if err := retry.Sleep(ctx, lossCheckEvery); err != nil {
			return err
		}
		before, v := gone, s.replica.View()
		gone = map[string]bool{}
		for _, d := range v.Active() {
			if d.Home != s.replica.Region || !awaitsFiles(d) || s.replica.StateTime().Sub(d.PhaseAt) < lossCheckEvery {
				continue
			}
			if gone[d.ID] = s.cfg.Copies.Check(ctx, s.copyRegions(v, &d.Spec), d.Artifact).Gone(); gone[d.ID] && before[d.ID] {
				reason := fmt.Sprintf(goneText+" intact; `starling app releases %s` shows what can be deployed or built again", "artifact "+d.Artifact.Short(), d.App)
				_, err := s.replica.Propose(ctx, t.Actor(), raftfsm.TypeFinish, raftfsm.Finish{ID: d.ID, Phase: starling.PhaseFailed, Reason: reason, Counts: d.Machines, Bytes: d.Bytes})
				failed = errors.Join(failed, err)
			}
		}
		return failed
	}
}

// awaitsFiles reports whether a deployment may be waiting for its artifact. A rollback does so while it rolls out.
func awaitsFiles(d *starling.Deployment) bool {
	return d.Order == "" && !d.Paused && !d.Artifact.IsZero() &&
		(d.Phase == starling.PhaseReplicating || d.Phase == starling.PhaseStaging || d.Phase == starling.PhaseRollingOut && d.RollbackOf != "")
}
