package driver

import (
	"context"
	"fmt"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Files is the driver of releases without a program of their own: their hooks start and stop whatever runs.
// Other drivers embed it to run hooks on the host.
type Files struct{}

// Start waits for the health check of a new release, if it has one.
func (Files) Start(ctx context.Context, spec *Spec) (Instance, error) {
	main := MainOf(spec.Parts)
	spec.LogOf(main).Debug("the release has no program to start")
	if spec.Accepted {
		spec.VerifyOrLog(ctx)
	} else if spec.Goal.Deploy.Health != nil {
		return nil, spec.Checker(main, main.Env).Await(ctx)
	}
	return nil, nil
}

// Adopt implements Driver.
func (f Files) Adopt(ctx context.Context, spec *Spec) (Instance, error) { return f.Start(ctx, spec) }

// Replace implements Driver.
func (Files) Replace(context.Context, Instance, *Spec, Handover) (Instance, error) {
	return nil, fmt.Errorf("%w: Starling does not start the next release's processes", ErrStopFirst)
}

// Exec implements Driver.
func (Files) Exec(ctx context.Context, spec *Spec, hook Hook) error {
	d := &spec.Goal.Deploy
	ctx, cancel := context.WithTimeout(ctx, d.Hooks.Timeout.D())
	defer cancel()
	cmd := spec.Command(d, hook.Argv, MainOf(spec.Parts).Env)
	cmd.TreeID, cmd.JoinsRunningTree = hook.Tree, hook.Running
	if spec.Launcher != nil {
		cmd = spec.Launcher.OneOff(cmd)
	}
	return proc.RunToEnd(ctx, hook.Name, cmd, spec.Output)
}

// Cleanup does nothing: what hooks leave running is the app itself.
func (Files) Cleanup(*starling.DeploySpec, ...uint64) error { return nil }
