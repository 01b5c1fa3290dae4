package worker

import (
	"context"
	"errors"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

// compareCommits answers rpc.Look.Compare.
func (w *Worker) compareCommits(ctx context.Context, q *rpc.Look) ([]bool, error) {
	ctx, end, err := w.beginQuery(ctx, q.Git)
	if err != nil {
		return nil, err
	}
	defer end()
	answers := make([]bool, len(q.Compare))
	for i, pair := range q.Compare {
		answers[i], err = w.mirrors.forApp(q.App).precedes(ctx, q.Git, pair.Older.Commit, pair.Newer.Commit)
		if _, missing := errors.AsType[*missingError](err); err != nil && !missing { // a force push may have removed it
			return nil, err
		}
	}
	return answers, context.Cause(ctx)
}

// precedes reports whether a commit or ref is a proper ancestor of another. Fetching the descendant is enough.
func (m *mirrors) precedes(ctx context.Context, repo, ancestor, descendant string) (found bool, err error) {
	for _, name := range []*string{&ancestor, &descendant} {
		if *name, err = m.resolve(ctx, repo, *name, newBuildLog()); err != nil {
			return false, err
		}
	}
	err = m.use(ctx, repo, descendant, func(mirror string) error {
		if !m.has(ctx, mirror, descendant) {
			if _, err := m.fetch(ctx, mirror, repo, descendant); err != nil {
				return err
			}
		}
		found = m.contains(ctx, mirror, descendant, ancestor) && !m.contains(ctx, mirror, ancestor, descendant)
		return nil
	})
	return found, err
}
