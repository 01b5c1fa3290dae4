package jobs

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// InspectImage has a worker resolve an image of an applied app, because servers may lack access to the registry.
func (s *Service) InspectImage(ctx context.Context, app *starling.App, image string, archs []string) (*starling.ImageInfo, error) {
	t := s.replica.LeaderTerm()
	if t == nil {
		return nil, fmt.Errorf("%s: %w", s.replica.Name, starling.ErrNotLeader)
	}
	if t.State.LiveWorkers() == 0 {
		return nil, starling.Advise(fmt.Errorf("%w: region %s has no live worker", starling.ErrConflict, app.Home), "start an agent with the worker role")
	}
	if err := s.checkPermitted(t, app); err != nil {
		return nil, err
	}
	ctx, cancel := t.Within(ctx)
	defer cancel()
	q := &rpc.ImageQuery{Reference: image, Architectures: archs, Secret: app.Source.ImageSecret}
	if q.Secret != "" {
		q.Secrets = s.cfg.Secrets.Newest(app.Name, []string{q.Secret})
	}
	r, err := stateOf(t).queries.ask(ctx, &repositoryQuery{Look: rpc.Look{ID: rand.Text(), App: app.Name, Image: q}, app: app, result: make(chan rpc.LookResult, 1)})
	if err != nil {
		return nil, err
	}
	if r.Image == nil {
		return nil, starling.Advise(fmt.Errorf("%w: %s", starling.ErrConflict, starling.Clip(starling.MaskURLs(r.Problem), starling.MaxReasonBytes)),
			"check the reference, and the workers' access to the registry")
	}
	return r.Image, nil
}
