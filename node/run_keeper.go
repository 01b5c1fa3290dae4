package node

import (
	"context"
	"fmt"
	"os"

	"github.com/starlingdeploy/starling/agent"
	"github.com/starlingdeploy/starling/internal/devcluster"
)

// KeeperCommand is the internal subcommand that runs a release. Only agents start it. It is not in the CLI's command
// tree, because building the tree would cost memory in each keeper.
const KeeperCommand = "keeper"

// keeperEnv lists the environment variables that a keeper inherits from this process.
func keeperEnv() []string {
	if dir := os.Getenv(devcluster.EnvWorld); dir != "" {
		return []string{devcluster.EnvWorld + "=" + dir}
	}
	return nil
}

func KeepRelease(ctx context.Context, args []string) error {
	err := func() (err error) {
		if dir := os.Getenv(devcluster.EnvWorld); dir != "" {
			if ctx, err = devcluster.While(ctx, dir); err != nil {
				return err
			}
		}
		return agent.KeepRelease(ctx, args, os.Stdin)
	}()
	if err != nil {
		fmt.Fprintln(os.Stderr, "starling keeper:", err)
	}
	return err
}
