package agent

import (
	"context"
	"errors"
	"time"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/base/namelist"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// prepare gets the release's image, assets, secrets and user, and checks its variables, ports and files.
func (a *activation) prepare(ctx context.Context) error {
	goal := a.goal
	if err := a.dir.forgetSwitch(); err != nil {
		return err
	}
	if err := a.prepareImage(ctx, goal); err != nil {
		return err
	}
	if err := a.prepareAssets(ctx, goal); err != nil { // only a goal is staged, and not a missed release
		return err
	}
	secrets, err := a.vault.Fetch(ctx, goal)
	if err != nil {
		return err
	}
	if a.spec, err = a.specOf(goal, secrets); err != nil {
		return err
	}
	a.spec.Tree = proc.NewTree(string(a.dir)) // what the pre-hook leaves running is the new release's
	if a.users, err = a.prepareUser(goal, a.was); err != nil {
		return err
	}
	for _, p := range a.spec.Parts {
		d := p.Goal.Deploy
		if !p.Main {
			d.Hooks = starling.Hooks{} // they run in the main part's environment
		}
		if err := proc.CheckVariables(&d, p.Env, p.Name != "" || goal.Deploy.Surrounded()); err != nil {
			return driver.OfPart(p.Name, err)
		}
	}
	if err := a.checkPorts(&goal.Deploy); err != nil {
		return err
	}
	if !a.inUse {
		if a.moved, err = a.verify(ctx, goal, !a.resumesStopped()); err != nil {
			return err
		}
		a.verifiedAt = time.Now()
	}
	return nil
}

// preHook runs the release's pre-hook. A self-upgrade runs the upgrade in its place.
func (a *activation) preHook(ctx context.Context) error {
	goal := a.goal
	if goal.Deploy.Upgrade {
		return a.upgradeAgent(ctx)
	}
	if len(goal.Deploy.Hooks.Pre) == 0 || a.unchanged.Main {
		return nil
	}
	rel, done, err := a.open(goal.Artifact)
	if err != nil {
		return err
	}
	defer done()
	found, err := rel.tree.Look()
	if err != nil {
		return err
	}
	spec := *a.spec
	if a.users.hookAsAgent {
		spec.User = ""
	}
	a.started = true
	if err := a.driver.Exec(ctx, &spec, driver.Hook{Name: "pre-hook", Argv: goal.Deploy.Hooks.Pre, Tree: a.spec.Tree}); err != nil {
		return err
	}
	a.markPrepared()
	names, err := rel.tree.Exempt(found)
	if len(names) > 0 {
		a.log.Info("the pre-hook modified release files: the changes remain until the release is activated again", "files", namelist.First(names, maxNamesLogged))
	}
	return err
}

func (a *activation) upgradeAgent(ctx context.Context) error {
	if a.upgrade == nil {
		return errors.New("this machine's agent file has no upgrade block")
	}
	return a.upgrade(ctx, a.dir.tree(a.goal.Artifact), rpc.UpgradeAttempt(a.goal))
}
