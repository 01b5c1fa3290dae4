package rig

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Release commits files to repo, or pushes them if that is nil. It returns the submission that deploys them.
func (c *Cluster) Release(ctx context.Context, api *client.Client, app string, repo *Repository, files Files) (sub starling.Submission, err error) {
	if sub.App = app; repo != nil {
		_, sub.SHA, err = repo.Commit(ctx, files)
	} else {
		sub.Artifact, err = c.PushFiles(ctx, api, app, files, 0)
	}
	return sub, err
}

// Deploy submits a deployment, and returns it when it has ended. It is a wrong result if it has not succeeded.
func Deploy(ctx context.Context, api *client.Client, sub starling.Submission, pollEvery time.Duration) (*starling.Deployment, error) {
	d, err := api.Submit(ctx, sub)
	if err != nil {
		return nil, err
	}
	return AwaitSuccess(ctx, api, d.ID, pollEvery)
}

// AwaitSuccess is the second half of Deploy.
func AwaitSuccess(ctx context.Context, api *client.Client, id string, pollEvery time.Duration) (*starling.Deployment, error) {
	d, err := api.Wait(ctx, id, pollEvery, nil)
	if err == nil && d.Phase != starling.PhaseSucceeded {
		err = trial.Wrong(fmt.Errorf("deployment %s of %s is %s: %s", d.ID, d.App, d.Phase, d.Reason))
	}
	return d, err
}

// Retry has the limits of a repeated request.
type Retry struct{ MinPause, MaxPause, Timeout time.Duration }

// WhileUnavailable repeats a request until it is answered or ctx ends.
func (r Retry) WhileUnavailable(ctx context.Context, request Task) error {
	backoff := retry.Backoff{Min: r.MinPause, Max: r.MaxPause}
	for {
		attempt, cancel := context.WithTimeout(ctx, r.Timeout)
		err := request(attempt)
		transient := errors.Is(err, starling.ErrUnavailable) || err != nil && attempt.Err() != nil
		cancel()
		if !transient || backoff.Wait(ctx) != nil {
			return err
		}
	}
}
