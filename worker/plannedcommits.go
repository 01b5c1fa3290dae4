package worker

import (
	"context"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// plannedCommits answers rpc.Look.Replaces.
func (w *Worker) plannedCommits(ctx context.Context, q *rpc.Look) (*starling.CommitLog, error) {
	if err := starling.CheckSHA(q.Replaces); err != nil {
		return nil, err
	}
	ctx, end, err := w.beginQuery(ctx, q.Git)
	if err != nil {
		return nil, err
	}
	defer end()
	m := w.mirrors.forApp(q.App)
	id, err := m.resolve(ctx, q.Git, q.Ref, newBuildLog())
	if err != nil {
		return nil, err
	}
	err = m.use(ctx, q.Git, id, func(mirror string) error {
		if _, err := m.ensure(ctx, mirror, q.Git, id); err != nil {
			return err
		}
		_, err := m.ensure(ctx, mirror, q.Git, q.Replaces)
		return err
	})
	if err != nil {
		return nil, err
	}
	return m.since(ctx, q.Git, q.Replaces, id), nil
}
