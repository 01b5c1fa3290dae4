package agent

import (
	"context"
	"io"
	"os"

	"github.com/starlingdeploy/starling/agent/driver/container"
	"github.com/starlingdeploy/starling/agent/jobrun"
	"github.com/starlingdeploy/starling/agent/netns"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/proxy"
)

// KeepRelease is the main function of the processes that Config.Keeper starts: keepers, proxies, runners of jobs, and containers' launchers and inits.
// args follow the arguments in Config.Keeper.
func KeepRelease(ctx context.Context, args []string, in io.Reader) error {
	switch {
	case len(args) == 0:
	case args[0] == proxy.Arg:
		return proxy.Main(ctx, args[1:])
	case args[0] == jobrun.Arg:
		return jobrun.Main(ctx, in)
	case args[0] == netns.Arg:
		return netns.Main(args[1:])
	case args[0] == container.Arg:
		return container.Main(args[1:])
	case args[0] == container.PreflightArg:
		return container.LoadProgram(args[1:])
	case args[0] == container.InitArg:
		os.Exit(container.Init(args[1:]))
	}
	return proc.KeepRelease(ctx, args, in)
}
