package deploy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/deploy/commitorder"
)

// maxOrderChecks bounds how often a submission is compared again because another one has arrived meanwhile.
const maxOrderChecks = 8

func recentDeployments(v raftfsm.View, app string) []*starling.Deployment {
	return v.WithoutFormer(v.Deployments(starling.DeploymentFilter{App: app}))
}

// OutOfOrder implements httpapi.Deploy.
func (s *Service) OutOfOrder(ctx context.Context, id string) ([]starling.OutOfOrder, error) {
	v := s.replica.View()
	d, ok := s.replica.FindDeployment(v, id)
	if !ok {
		return nil, fmt.Errorf("deployment %.80q: %w", id, starling.ErrNotFound)
	}
	app, ok := v.App(d.App)
	if !ok || app.Source.Git == "" || d.IsBuild() || len(v.WithoutFormer([]*starling.Deployment{d})) == 0 {
		return nil, nil
	}
	history := recentDeployments(v, d.App)
	replaced := commitorder.Replaced(d, history, v.Releases(d.App))
	if found := commitorder.Recorded(d, replaced); len(found) > 0 {
		return found, nil
	}
	return s.cfg.CompareCommits(ctx, app, append(replaced, commitorder.Replacing(d, history)...))
}

// askForward is ask, but refuses a commit that is older than one which the app runs or is about to run.
func (s *Service) askForward(ctx context.Context, actor string, sub raftfsm.Submit) (d *starling.Deployment, isNew bool, err error) {
	for range maxOrderChecks {
		v := s.replica.View()
		if err := s.checkForward(ctx, v, &sub); err != nil {
			return nil, false, err
		}
		sub.IfNewest = new(v.NewestDeployment(sub.App))
		if d, isNew, err = s.ask(ctx, actor, sub); !errors.Is(err, raftfsm.ErrNotNewest) {
			break
		}
	}
	return d, isNew, err
}

func (s *Service) checkForward(ctx context.Context, v raftfsm.View, sub *raftfsm.Submit) error {
	app, known := v.App(sub.App)
	if _, retried := v.Submitted(sub.App, sub.IdempotencyKey); !known || retried && sub.IdempotencyKey != "" {
		return nil // the state machine refuses an unknown app, and answers a retry with its first deployment
	}
	d := &starling.Deployment{SHA: sub.SHA, Ref: sub.Ref}
	if a, ok := v.Artifact(sub.Artifact); ok {
		d.SHA = a.SHA
	}
	if d.SHA+d.Ref == "" || app.Source.Git == "" {
		return starling.Invalidf("forward_only", "needs a commit of the app's source.git")
	}
	found, err := s.cfg.CompareCommits(ctx, app, commitorder.Replaced(d, recentDeployments(v, sub.App), v.Releases(sub.App)))
	if err != nil {
		return fmt.Errorf("cannot check the order of the commits, so nothing was submitted: %w", err)
	}
	if len(found) > 0 {
		return starling.Advise(fmt.Errorf("%w: %s; nothing was submitted", starling.ErrConflict, found[0]),
			"to go back on purpose, omit --forward-only (forward_only in the API), or use starling rollback")
	}
	return nil
}

// overtakenTimeout bounds the delay that checkOvertaken adds to a submission.
const overtakenTimeout = 3 * time.Second

// checkOvertaken refuses a commit that is older than that of an unfinished deployment, as from a CI job that another has
// overtaken. If no worker can tell in time, the submission goes ahead, and OutOfOrder may warn later.
func (s *Service) checkOvertaken(ctx context.Context, v raftfsm.View, sub *starling.Submission) error {
	app, known := v.App(sub.App)
	if _, retried := v.Submitted(sub.App, sub.IdempotencyKey); !known || app.Source.Git == "" || retried && sub.IdempotencyKey != "" {
		return nil
	}
	d := &starling.Deployment{SHA: sub.SHA, Ref: sub.Ref, Priority: sub.Priority}
	if a, ok := v.Artifact(sub.Artifact); ok {
		d.SHA = a.SHA
	}
	pairs := commitorder.Overtaking(d, recentDeployments(v, sub.App))
	if len(pairs) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, overtakenTimeout)
	defer cancel()
	if found, _ := s.cfg.CompareCommits(ctx, app, pairs); len(found) > 0 { // after an error, the submission goes ahead
		return starling.Advise(fmt.Errorf("%w: %s; nothing was submitted", starling.ErrConflict, found[0]),
			"to go back on purpose, cancel that deployment first, or use starling rollback")
	}
	return nil
}
