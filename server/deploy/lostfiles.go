package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// copyRegions returns the regions whose caches would hold an app's artifact during its deployment.
func (s *Service) copyRegions(v raftfsm.View, app *starling.App) []string {
	return slices.Concat(s.RunningRegions(v, app.Name), s.targetedRegions(v, &app.Deploy), []string{cmp.Or(app.Home, s.replica.Region)})
}

// MayBeCached reports whether a region's caches hold an artifact, or could not be checked. c may be nil.
func MayBeCached(c *starling.Copies, region string) bool {
	return c == nil || slices.Contains(c.Caches, region) || slices.Contains(c.Unchecked, region)
}

// ReleaseCopies returns where the files of each of an app's releases are.
func (s *Service) ReleaseCopies(ctx context.Context, v raftfsm.View, app *starling.App) map[starling.Generation]*starling.Copies {
	releases := v.Releases(app.Name)
	var artifacts []starling.Digest
	for _, r := range releases {
		if !slices.Contains(artifacts, r.Artifact) {
			artifacts = append(artifacts, r.Artifact)
		}
	}
	found, out := s.cfg.Copies.Of(ctx, s.copyRegions(v, app), artifacts...), map[starling.Generation]*starling.Copies{}
	for _, r := range releases {
		if out[r.Generation] = found[r.Artifact]; found[r.Artifact].Gone() && s.originalBuild(v, app, r) != nil {
			out[r.Generation] = &starling.Copies{State: starling.CopiesRebuild}
		}
	}
	return out
}

// originalBuild returns the settings with which an app built a release, or nil if it cannot build that release again.
// A promoted release is never rebuilt, because the result would not be what was tested.
func (s *Service) originalBuild(v raftfsm.View, app *starling.App, r *starling.Release) *starling.BuildSpec {
	if app.Build == nil || r.SHA == "" || r.Promotion != nil {
		return nil
	}
	builders := []string{r.Deployment}
	if a, ok := v.Artifact(r.Artifact); ok && a.Built != nil {
		if a.BuildKey == app.BuildKey(r.SHA) {
			return app.Build
		}
		builders = append(builders, a.Built.Deployment)
	}
	for _, id := range builders {
		if d, ok := s.replica.FindDeployment(v, id); ok && d.Attempt > 0 && d.App == app.Name && starling.IdentityOf(&d.Spec).Same(starling.IdentityOf(app)) {
			return d.Spec.Build
		}
	}
	return nil
}

// checkFiles refuses a submission whose artifact is gone, or has its commit built again.
func (s *Service) checkFiles(ctx context.Context, v raftfsm.View, app *starling.App, sub *raftfsm.Submit) (warnings []string, _ error) {
	a, ok := v.Artifact(sub.Artifact)
	if sub.SHA != "" && sub.Ref == "" {
		a, ok = v.ArtifactByBuildKey(app.BuildKey(sub.SHA))
	}
	if !ok {
		return nil, nil
	}
	switch c := s.cfg.Copies.Check(ctx, s.copyRegions(v, app), a.Digest); {
	case !c.Gone():
		return uncheckedWarnings(c), nil
	case sub.Artifact.IsZero():
		sub.Ref = sub.SHA // see forceBuild
		return nil, nil
	}
	return nil, starling.Advise(errGone("artifact "+a.Digest.Short()), "push it again, or deploy its commit or image")
}

// checkRollbackFiles is checkFiles for a rollback. The state machine reports a missing app or release.
func (s *Service) checkRollbackFiles(ctx context.Context, v raftfsm.View, sub *raftfsm.Submit) (warnings []string, _ error) {
	app, known := v.App(sub.App)
	rel, found := v.RollbackRelease(sub)
	if _, retried := v.Submitted(sub.App, sub.IdempotencyKey); !known || !found || retried && sub.IdempotencyKey != "" {
		return nil, nil
	}
	if c := s.cfg.Copies.Check(ctx, s.copyRegions(v, app), rel.Artifact); !c.Gone() {
		return uncheckedWarnings(c), nil
	}
	name := fmt.Sprint("release ", rel.Generation.Number())
	if sub.BuildAgain = s.originalBuild(v, app, rel); sub.BuildAgain == nil {
		return nil, starling.Advise(errGone(name), "push artifact %s again, or choose another release: `starling app releases %s` shows which have files", rel.Artifact.Short(), app.Name)
	}
	sub.RollbackTo = rel.Generation.Sequence
	return []string{fmt.Sprintf("the files of %s are gone, so commit %.12s is built again; the result may differ from the original", name, rel.SHA)}, nil
}

const goneText = "the files of %s are gone: they were evicted or lost, and no cache, live machine or object store has them"

func errGone(what string) error { return fmt.Errorf("%w: "+goneText, starling.ErrConflict, what) }

func uncheckedWarnings(c *starling.Copies) []string {
	if c == nil || c.State != starling.CopiesUnknown {
		return nil
	}
	return []string{fmt.Sprintf("no copy of the files was found, but not every place in %s could be checked; the deployment waits for a copy until its deadline", strings.Join(c.Unchecked, ", "))}
}

// planCopies locates the artifact of a planned deployment. If that is a lost build of the requested commit, d gets none.
func (s *Service) planCopies(ctx context.Context, v raftfsm.View, d *starling.Deployment, byCommit bool) (c *starling.Copies, warnings []string) {
	if d.Artifact.IsZero() {
		return nil, nil
	}
	switch c = s.cfg.Copies.Of(ctx, s.copyRegions(v, &d.Spec), d.Artifact)[d.Artifact]; {
	case !c.Gone():
		return c, uncheckedWarnings(c)
	case byCommit:
		d.Artifact = starling.Digest{}
		return &starling.Copies{State: starling.CopiesRebuild}, nil
	}
	return c, []string{fmt.Sprintf(goneText+"; the deployment would be refused", "artifact "+d.Artifact.Short())}
}

// withWarnings returns a copy of d with more warnings. d may be nil.
func withWarnings(d *starling.Deployment, warnings []string) *starling.Deployment {
	if d == nil || len(warnings) == 0 {
		return d
	}
	warned := *d
	warned.Warnings = slices.Concat(d.Warnings, warnings)
	return &warned
}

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
