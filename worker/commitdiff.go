package worker

import (
	"context"
	"fmt"
	"strconv"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// diffCommits answers rpc.Look.Diff.
func (w *Worker) diffCommits(ctx context.Context, q *rpc.Look) (*starling.CommitDiff, error) {
	ctx, end, err := w.beginQuery(ctx, q.Git)
	if err != nil {
		return nil, err
	}
	defer end()
	m := w.mirrors.forApp(q.App)
	to, err := m.resolve(ctx, q.Git, q.Ref, newBuildLog())
	if err != nil {
		return nil, err
	}
	return m.diff(ctx, q.Git, q.SHAs[0], to)
}

// diff lists the commits that only one of from and to contains.
func (m *mirrors) diff(ctx context.Context, repo, from, to string) (*starling.CommitDiff, error) {
	if err := starling.CheckSHA(from); err != nil {
		return nil, err
	}
	var d starling.CommitDiff
	err := m.use(ctx, repo, to, func(mirror string) error {
		for _, sha := range []string{to, from} {
			if _, err := m.ensure(ctx, mirror, repo, sha); err != nil {
				return err
			}
		}
		counts, err := m.git.run(ctx, mirror, nil, "rev-list", "--left-right", "--count", from+"..."+to)
		if err != nil {
			return err
		}
		var removed, added int
		if _, err := fmt.Sscan(counts, &removed, &added); err != nil {
			return fmt.Errorf("count the commits: %w", err)
		}
		limit := "--max-count=" + strconv.Itoa(starling.MaxDiffCommits)
		if d.Commits, err = m.commits(ctx, mirror, limit, from+".."+to); err != nil {
			return err
		}
		d.Removed, err = m.commits(ctx, mirror, limit, to+".."+from)
		d.Omitted, d.RemovedOmitted = added-len(d.Commits), removed-len(d.Removed)
		return err
	})
	if err != nil {
		return nil, err
	}
	return new(d.Plain()), nil
}
