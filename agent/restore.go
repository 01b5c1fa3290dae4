package agent

import (
	"context"
	"errors"
	"time"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/vault"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// goBack restores the release that ran before a failed activation.
func (o *appOps) goBack(ctx context.Context, was activeRelease) (activeRelease, error) {
	if was.goal == nil || !was.goal.Deploy.Supervised() {
		o.native.ClosePorts()
	}
	if was.goal == nil {
		return activeRelease{}, o.dir.removeCurrent()
	}
	now := activeRelease{goal: was.goal}
	secrets, err := o.vault.Fetch(ctx, was.goal)
	if err != nil { // never start a program without its secrets
		o.native.ClosePorts()
		return now, err
	}
	spec, err := o.resume(was.goal, secrets)
	if err == nil {
		now.svc, err = o.driverOf(&was.goal.Deploy).Start(ctx, spec)
	}
	return now, err
}

// resume makes a release that has passed its trial current again, and returns its spec.
func (o *appOps) resume(goal *starling.Goal, secrets map[string]string) (*driver.Spec, error) {
	err := o.dir.makeData()
	if err == nil {
		err = o.grantAccess(goal)
	}
	if err == nil {
		err = o.giveDataTo(o.dataOwnerOf(goal), succession{})
	}
	if err != nil {
		o.log.Error("the release's data directory may be missing", "error", err) // it had one when it was activated
	}
	if err := o.provideBinary(&goal.Deploy); err != nil {
		o.log.Error("the release may be unable to start", "error", err)
	}
	spec, err := o.specOf(goal, secrets)
	if err != nil {
		o.log.Error("the release may be missing environment variables", "error", err) // it had them when it was activated
	}
	spec.Accepted = true
	o.boundOutput(goal)
	return spec, o.dir.switchTo(goal.Artifact)
}

// restore adopts or restarts the recorded release after the agent has started. Processes of generation since are adopted too.
func (o *appOps) restore(ctx context.Context, running *starling.Goal, since starling.Generation) outcome {
	if running == nil {
		return outcome{err: errors.Join(o.stopAll(nil), o.dir.removeCurrent())}
	}
	svc, err := o.adopt(ctx, running, since)
	o.vault.ScrubOutput()
	if errors.Is(err, errUnusableImage) { // retrying cannot help, and the goal may have changed
		o.log.Error("not restarting the last running release", "error", err)
		o.native.ClosePorts()
		return outcome{}
	}
	if errors.Is(err, vault.ErrRefused) && errors.Is(err, driver.ErrNotRunning) { // retried, because the server may be outdated
		o.native.ClosePorts()
	}
	return outcome{now: activeRelease{goal: running, svc: svc}, err: o.vault.MaskError(err)}
}

var errUnusableImage = errors.New("the image cannot be used")

// restoreSecretsWait is short, because a restore is repeated, and blocks reports and newer goals while it lasts.
const restoreSecretsWait = 10 * time.Second

func (o *appOps) adopt(ctx context.Context, running *starling.Goal, since starling.Generation) (driver.Instance, error) {
	d := &running.Deploy
	if err := o.prepareImage(ctx, running); err != nil && ctx.Err() != nil {
		return nil, ctx.Err()
	} else if err != nil {
		if _, unusable := o.openImage(running); unusable != nil { // the goal is activated anew, which reports the reason
			return nil, errors.Join(err, errUnusableImage, o.native.Cleanup(d))
		}
		o.log.Error("the release could not be restarted", "error", err)
	}
	secrets, secretsErr := o.vault.FetchWithin(ctx, running, restoreSecretsWait)
	start := o.driverOf(d).Adopt
	if !d.Supervised() {
		o.native.ClosePorts() // an interrupted activation may have started programs
		if err := o.native.StopKeepers(d); err != nil {
			return nil, err
		}
		if secretsErr != nil {
			return nil, errors.Join(secretsErr, driver.ErrNotRunning)
		}
		if !o.dir.leadsTo(running.Artifact) { // a unit may be running another release
			start = o.driverOf(d).Start
		}
	}
	spec, err := o.resume(running, secrets)
	if err != nil {
		return nil, err
	}
	spec.Since, spec.SecretsErr = since, secretsErr
	overlaps := o.overlapsEarlier(running)
	svc, err := start(ctx, spec)
	if err == nil {
		o.settleData(succession{change: overlaps}, running)
	}
	if err == nil && secretsErr != nil {
		o.log.Error("the release keeps running, but would be restarted without its secrets", "error", secretsErr)
	}
	return svc, err
}
