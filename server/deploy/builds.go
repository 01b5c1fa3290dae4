package deploy

import (
	"context"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// maxListedBuilds bounds the recent builds in a list. Kept builds are listed too, however old.
const maxListedBuilds = 20

// Build implements httpapi.Deploy.
func (s *Service) Build(ctx context.Context, actor string, r starling.BuildRequest) (*starling.Deployment, bool, error) {
	if starling.IsSHA(r.Ref) && r.SHA == "" {
		r.SHA, r.Ref = r.Ref, ""
	}
	if err := r.Validate(); err != nil {
		return nil, false, err
	}
	s.awaitArtifact(ctx, r.Artifact)
	return s.ask(ctx, actor, raftfsm.Submit{
		App: r.App, SHA: r.SHA, Ref: r.Ref, Image: r.Image, Artifact: r.Artifact, BuildOnly: &starling.BuildOnly{Stage: r.Stage},
		Rebuild: r.Rebuild, SkipUnreachable: r.SkipUnreachable, IdempotencyKey: r.IdempotencyKey, From: r.From,
	})
}

// Builds implements httpapi.Deploy.
func (s *Service) Builds(ctx context.Context, app string) ([]starling.BuildStatus, error) {
	t, v := s.replica.LeaderTerm(), s.replica.View()
	if t == nil {
		return nil, fmt.Errorf("%s: %w", s.replica.Name, starling.ErrNotLeader)
	}
	var all []starling.BuildStatus
	for _, d := range v.WithoutFormer(s.replica.Deployments(starling.DeploymentFilter{App: app, Kinds: starling.OnlyBuilds, Limit: maxListedBuilds})) {
		all = append(all, statusOfBuild(d))
	}
	kept, releases := v.KeptBuilds(app), v.Releases(app)
	for _, b := range slices.Backward(kept.List()) {
		if slices.ContainsFunc(all, func(listed starling.BuildStatus) bool { return listed.ID == b.ID }) {
			continue
		}
		d, recorded := s.replica.FindDeployment(v, b.ID)
		if !recorded { // the app's quota has deleted its history
			d = &starling.Deployment{ID: b.ID, SHA: b.SHA, Artifact: b.Artifact, CreatedAt: b.CreatedAt, Phase: starling.PhaseSucceeded}
		}
		all = append(all, statusOfBuild(d))
	}
	for i, b := range all {
		for _, k := range kept.List() { // its own entry, or else the last one of its artifact
			if k.Artifact == b.Artifact {
				all[i].ExpiresAt = k.ExpiresAt
			}
			if k.ID == b.ID {
				break
			}
		}
		all[i].ReadyIn = t.State.RegionsHolding(v, b.Artifact)
		all[i].State = stateOfBuild(&all[i], kept, releases)
	}
	if g := kept.StagingGoal(); g != nil {
		s.countHolders(ctx, v, app, g, all)
	}
	return all, nil
}

// countHolders adds the current counts of machines to the builds of the staged artifact.
func (s *Service) countHolders(ctx context.Context, v raftfsm.View, app string, g *starling.Goal, builds []starling.BuildStatus) {
	q := &rpc.ReadinessRequest{App: app, Targets: g.Deploy.Placement(), Artifacts: []starling.Digest{g.Artifact}}
	for _, region := range s.ReadinessOf(ctx, s.targetedRegions(v, &g.Deploy), q) {
		for i := range builds {
			if b := &builds[i]; b.Artifact == g.Artifact {
				b.Held, b.Machines = b.Held+region.Held[g.Artifact.String()], b.Machines+region.Machines
			}
		}
	}
}

func stateOfBuild(b *starling.BuildStatus, kept *starling.KeptBuilds, releases []*starling.Release) string {
	switch g := kept.StagingGoal(); {
	case b.Phase != starling.PhaseSucceeded:
		return string(b.Phase)
	case g != nil && g.Artifact == b.Artifact:
		return starling.BuildStaged
	case !b.ExpiresAt.IsZero():
		return starling.BuildReady
	case slices.ContainsFunc(releases, func(r *starling.Release) bool { return r.Artifact == b.Artifact }):
		return starling.BuildDeployed
	}
	return starling.BuildExpired
}

func statusOfBuild(d *starling.Deployment) starling.BuildStatus {
	return starling.BuildStatus{
		ID: d.ID, SHA: d.SHA, Ref: d.Ref, Image: d.Image, Artifact: d.Artifact,
		Phase: d.Phase, Reason: d.Masked().Reason, Actor: d.Actor, CreatedAt: d.CreatedAt,
	}
}

// outdatedBuildWarnings warns if d deploys a kept build that predates the app's release, which may be a hotfix.
func outdatedBuildWarnings(v raftfsm.View, d *starling.Deployment) []string {
	rel, released := v.Release(d.App)
	if !released {
		return nil
	}
	running, known := v.Artifact(rel.Artifact)
	for _, b := range slices.Backward(v.KeptBuilds(d.App).List()) {
		built, recorded := v.Deployment(b.ID)
		if sameRef := recorded && d.Ref != "" && d.Ref == built.Ref; !sameRef && b.Artifact != d.Artifact {
			continue
		}
		if known && running.CreatedAt.After(b.CreatedAt) && running.Digest != b.Artifact {
			return []string{fmt.Sprintf("build %s predates release %d, and may lack its changes", b.ID, rel.Generation.Number())}
		}
		break
	}
	return nil
}

func describeKind(b *starling.BuildOnly) string {
	switch {
	case b == nil:
		return "a deployment"
	case b.Stage:
		return "a staged build"
	}
	return "a build"
}
