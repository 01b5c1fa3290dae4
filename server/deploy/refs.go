package deploy

import (
	"context"
	"errors"
	"maps"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// resolveRefs returns a job that looks up the refs of deployments that wait for a build slot. A deployment whose commit
// turns out to be built needs no slot.
func (s *Service) resolveRefs() func(context.Context, *replica.Term) error {
	var looked map[string]bool // by deployment; false: it was waiting at the last call
	return func(ctx context.Context, t *replica.Term) (err error) {
		before := maps.Clone(looked)
		looked = map[string]bool{}
		for _, d := range s.replica.View().Buildable() {
			if d.Ref == "" || d.SHA != "" || d.IsBuild() {
				continue
			}
			done, waited := before[d.ID]
			if looked[d.ID] = waited; waited && !done {
				err = errors.Join(err, s.resolveRef(ctx, t, d))
			}
		}
		return err
	}
}

// resolveRef gives a deployment the existing build of its ref's commit, after the checks that a submission of that commit
// would get. If any check is inconclusive, the deployment goes to a worker.
func (s *Service) resolveRef(ctx context.Context, t *replica.Term, d *starling.Deployment) error {
	v := s.replica.View()
	app, ok := v.App(d.App)
	if !ok || app.Revision != d.Spec.Revision || len(ReusableBuilds(v, d)) == 0 {
		return nil
	}
	found, err := s.cfg.Repository(ctx, d.App, d.Ref)
	if err != nil || len(found.Commits) == 0 {
		return err
	}
	sub := raftfsm.Submit{App: d.App, SHA: found.Commits[0].SHA}
	if _, built := reusable(v, app, sub.SHA); !built {
		return nil
	}
	aboutTags, tagsErr := s.forceBuild(ctx, v, app, &sub)
	aboutFiles, filesErr := s.checkFiles(ctx, v, app, &sub)
	if err := errors.Join(tagsErr, filesErr, s.cfg.Artifacts.FindAttestation(ctx, v, &sub)); err != nil || sub.Ref != "" || len(aboutTags)+len(aboutFiles) > 0 {
		return err
	}
	_, err = s.replica.Propose(ctx, t.Actor(), raftfsm.TypeRefResolve, raftfsm.RefResolve{ID: d.ID, SHA: sub.SHA, Attested: sub.Attested, Attestation: sub.Attestation})
	if errors.Is(err, starling.ErrConflict) { // a worker takes it, or has done so
		return nil
	}
	return err
}
