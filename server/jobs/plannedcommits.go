package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// plannedCommitsWithin bounds the delay that the comparison adds to a plan.
const plannedCommitsWithin = 8 * time.Second

// PlannedCommits implements httpapi.Jobs. If no worker can tell, the result's Problem says why.
func (s *Service) PlannedCommits(ctx context.Context, p *starling.Plan) *starling.CommitLog {
	v, since, ref := s.replica.View(), p.Previous.SHA, cmp.Or(p.SHA, p.Ref)
	if a, ok := v.Artifact(p.Artifact); ok {
		ref = cmp.Or(ref, a.SHA)
	}
	app, ok := v.App(p.App)
	if !ok || app.Source.Git == "" || since == "" || ref == "" {
		return nil
	}
	if ref == since {
		return &starling.CommitLog{Since: since}
	}
	if d, ok := v.Deployment(p.Deployment); ok && d.Commits != nil && d.Commits.Since == since && d.Commits.Problem == "" {
		return d.Commits
	}
	l, err := s.compareWithWorker(ctx, app, since, ref)
	if err != nil {
		l = &starling.CommitLog{Since: since, Problem: err.Error()}
	}
	return new(l.Plain())
}

func (s *Service) compareWithWorker(ctx context.Context, app *starling.App, since, ref string) (*starling.CommitLog, error) {
	t := s.replica.LeaderTerm()
	if t == nil {
		return nil, fmt.Errorf("%s: %w", s.replica.Name, starling.ErrNotLeader)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, plannedCommitsWithin, fmt.Errorf("no worker answered within %s", plannedCommitsWithin))
	defer cancel()
	r, err := s.askWorker(ctx, t, app, rpc.Look{Ref: ref, Replaces: since})
	if err != nil {
		return nil, err
	}
	if r.Brings == nil {
		return nil, errors.New("the worker runs an older version of Starling")
	}
	return r.Brings, nil
}
