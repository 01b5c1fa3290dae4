package jobs

import (
	"cmp"
	"context"
	"fmt"
	"time"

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
	ctx, cancel := context.WithTimeoutCause(ctx, plannedCommitsWithin, fmt.Errorf("no worker answered within %s", plannedCommitsWithin))
	defer cancel()
	l := starling.CommitLog{Since: since}
	if d, err := s.DiffCommits(ctx, p.App, since, ref); err != nil {
		l.Problem = err.Error()
	} else {
		l.Commits, l.Omitted, l.Removed = d.Commits, d.Omitted, len(d.Removed)+d.RemovedOmitted
	}
	return new(l.Plain())
}
