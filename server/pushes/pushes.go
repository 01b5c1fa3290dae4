package pushes

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/archive"
	"github.com/starlingdeploy/starling/server/deploy"
)

// Bounds of what is looked at for a push.
const (
	maxPushTries      = 9  // deployments of one push, each after the one before could not be built
	maxEarlierCommits = 16 // commits of them that a worker holds against the branch
)

const pushActor = "webhook:" // begins the actor of what pushes deploy

// deployPush deploys a commit that was pushed. Told again, a push finds its deployment; one
// that could not be built is tried again. Pushes may be told out of order: the worker that
// has the repository finds out, see toldBefore; of what was built before nobody asks one.
func (s *Service) deployPush(ctx context.Context, actor string, req rpc.PushRequest) (rpc.PushAnswer, error) {
	out := rpc.PushAnswer{PushDeployment: starling.PushDeployment{App: req.App}}
	asked := starling.Submission{App: req.App, SHA: req.SHA, IdempotencyKey: req.IdempotencyKey}
	if err := asked.Validate(); err != nil {
		return out, err
	}
	v := s.replica.View()
	if app, ok := v.App(req.App); ok && !app.TakesPushes() { // the webhook's region may have an older copy
		out.Ignored = fmt.Sprintf("app %s is an environment without a branch", req.App)
		return out, nil
	}
	key, had, err := pushTry(v, &req)
	switch {
	case err != nil:
		return out, err
	case had != nil && had.SHA != req.SHA && had.Ref != req.SHA:
		return out, &starling.ReusedKeyError{Deployment: had.ID, Had: deploy.DescribeSource(had), Asked: "a deployment of commit " + req.SHA}
	case had != nil && !unbuilt(had):
		out.ID = had.ID
		return out, nil
	}
	if newest := s.movedOn(v, &req); newest != nil && newest.SHA == req.SHA {
		out.ID = newest.ID
		return out, nil
	} else if newest != nil {
		out.Ignored = fmt.Sprintf("the branch has moved on: deployment %s of app %s is for the newer commit %s", newest.ID, req.App, newest.SHA)
		return out, nil
	}
	if err := s.cfg.Deploy.CheckPorts(ctx, v, req.App); err != nil {
		return out, err
	}
	// One push has one key for all apps that it deploys.
	sub := raftfsm.Submit{App: req.App, SHA: req.SHA, IdempotencyKey: key}
	if app, ok := v.App(req.App); ok && app.Deploy.Strategy.Approvers != nil && app.Deploy.Strategy.Approvers.ExcludePusher {
		sub.From = starling.Origin{Pusher: req.Pusher, PusherEmail: req.PusherEmail} // older servers would drop these of other apps
	}
	d, isNew, err := s.cfg.Deploy.Enqueue(ctx, actor, sub)
	if err != nil {
		return out, err
	}
	out.ID, out.Created = d.ID, isNew
	return out, nil
}

// pushTry returns the idempotency key under which a push is to be deployed now, and its last
// deployment so far: each that could not be built leaves the next key to another try.
func pushTry(v raftfsm.View, req *rpc.PushRequest) (key string, had *starling.Deployment, err error) {
	for try := range maxPushTries {
		key = req.IdempotencyKey
		if try > 0 {
			key += fmt.Sprintf("-%d", try+1)
		}
		l, ok := v.Submitted(req.App, key)
		if !ok {
			return key, had, nil
		}
		d := l.Deployment
		if d == nil {
			if d, err = archive.Submitted(l, key); err != nil {
				return key, had, err
			}
		}
		if had = d; !unbuilt(had) {
			break
		}
	}
	return key, had, nil
}

// unbuilt reports whether a deployment failed before there was anything to deploy, as when the
// git host did not serve its commit. What a person has cancelled or aborted stays so.
func unbuilt(d *starling.Deployment) bool {
	return d.Phase == starling.PhaseFailed && d.Artifact.IsZero() && !strings.HasPrefix(d.Reason, deploy.EndText(starling.ActionAbort, ""))
}

// movedOn returns the newest deployment of an app if a push brings nothing after it: the same
// commit, told by another webhook or under another ID, or one that was built before and came
// earlier, since the branch's head until then is older than the newest. nil: it is to be
// deployed; a worker looks at the branch if it has to build it.
func (s *Service) movedOn(v raftfsm.View, req *rpc.PushRequest) *starling.Deployment {
	app, ok := v.App(req.App)
	if !ok || req.Before == "" {
		return nil
	}
	earlier := effectiveDeployments(s.replica.Deployments(starling.DeploymentFilter{App: req.App, Limit: deploy.MaxLookBack}))
	if len(earlier) == 0 {
		return nil
	}
	if earlier[0].SHA == req.SHA {
		return earlier[0]
	}
	_, built := v.ArtifactByBuildKey(app.BuildKey(req.SHA))
	if built && slices.IndexFunc(earlier, func(d *starling.Deployment) bool { return d.SHA == req.Before }) > 0 {
		return earlier[0]
	}
	return nil
}

// effectiveDeployments returns those of ds that have brought a commit, or still may. It changes ds.
func effectiveDeployments(ds []*starling.Deployment) []*starling.Deployment {
	return slices.DeleteFunc(ds, func(d *starling.Deployment) bool {
		gone := d.Phase == starling.PhaseFailed || d.Phase == starling.PhaseCancelled && d.SupersededBy == ""
		return gone || d.SHA == "" || d.RollbackOf != ""
	})
}

// EarlierCommits lists commits that an app was given before a push: if the branch has one of them
// after the push's, that was told late.
func EarlierCommits(v raftfsm.View, d *starling.Deployment) []string {
	if !strings.HasPrefix(d.Actor, pushActor) || d.Ref != "" {
		return nil
	}
	var told []string
	add := func(sha string) {
		if sha != "" && sha != d.SHA && !slices.Contains(told, sha) && len(told) < maxEarlierCommits {
			told = append(told, sha)
		}
	}
	for _, e := range effectiveDeployments(v.Deployments(starling.DeploymentFilter{App: d.App, Before: d.ID, Limit: deploy.MaxLookBack})) {
		add(e.SHA)
	}
	for _, r := range v.Releases(d.App) { // whose deployments may be in the archive
		add(r.SHA)
	}
	return told
}

// CancelLate cancels the deployment of a push that was told after that of a newer commit.
func (s *Service) CancelLate(ctx context.Context, d *starling.Deployment, newer string) error {
	if err := starling.CheckSHA(newer); err != nil {
		return err
	}
	if err := s.resubmit(ctx, d, newer); err != nil {
		return err
	}
	_, err := s.replica.Propose(ctx, d.Actor, raftfsm.TypeFinish, raftfsm.Finish{
		ID: d.ID, Phase: starling.PhaseCancelled, Reason: "the branch has moved on: commit " + newer + " is newer, and its push was received earlier",
	})
	return err
}

// resubmit submits a commit again that late, told after it, has superseded in the queue.
func (s *Service) resubmit(ctx context.Context, late *starling.Deployment, commit string) error {
	v := s.replica.View()
	if ds := v.Deployments(starling.DeploymentFilter{App: late.App, Limit: 1}); len(ds) == 0 || ds[0].ID != late.ID {
		return nil // whatever came since decides
	}
	var from starling.Origin
	for _, d := range effectiveDeployments(v.Deployments(starling.DeploymentFilter{App: late.App, Before: late.ID, Limit: deploy.MaxLookBack})) {
		if d.SHA == commit && d.SupersededBy == "" {
			return nil
		}
		if d.SHA == commit && d.From != nil && from.Pusher+from.PusherEmail == "" {
			from.Pusher, from.PusherEmail = d.From.Pusher, d.From.PusherEmail
		}
	}
	_, _, err := s.cfg.Deploy.Enqueue(ctx, late.Actor, raftfsm.Submit{App: late.App, SHA: commit, IdempotencyKey: "newer-than-" + late.ID, From: from})
	return err
}
