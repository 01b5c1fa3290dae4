//go:build linux

package operatorcmd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/artifactcmd"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/follow"
	"github.com/starlingdeploy/starling/cmd/cli/keyfiles"
	"github.com/starlingdeploy/starling/cmd/cli/setup"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/node/upgrade"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func upgradeKeyCommand() *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use: "upgrade-key", Short: "Create the key that signs upgrades", Args: command.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			private, public, err := upgrade.NewKey()
			if err != nil {
				return err
			}
			if err := keyfiles.WriteNew(dir, map[string][]byte{setup.UpgradeKeyFile: private, setup.UpgradeFile: public}); err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "wrote %s for every host, and %s to keep offline\n", filepath.Join(dir, setup.UpgradeFile), filepath.Join(dir, setup.UpgradeKeyFile))
			return err
		},
	}
	c.Flags().StringVar(&dir, "dir", ".", "directory to write to")
	return c
}

func upgradeCommand() *cobra.Command {
	var keyFile string
	var bake, deadline time.Duration
	var plan, detach bool
	app := starling.App{Name: follow.UpgradeApp, Deploy: starling.DeploySpec{Upgrade: true, Targets: starling.TagSelfUpgrade + " == true", Keep: 1}}
	strategy := &app.Deploy.Strategy
	c := command.API("upgrade BINARY...", "Upgrade Starling on all hosts to a new binary; give one file for each architecture", cobra.ArbitraryArgs,
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, files []string) error {
			if len(files) == 0 {
				return exit.With(exit.Usage, "specify the new binary: starling operator upgrade BINARY")
			}
			strategy.Bake, app.Deploy.Deadline, strategy.ProgressDeadline = starling.Duration(bake), starling.Duration(deadline), starling.Duration(15*time.Minute)
			app.SetDefaults()
			strategy.AutoRevert = false // each agent reverts itself; healthy ones keep the new binary
			if err := checkNoneOutdated(cmd.Context(), c); err != nil {
				return err
			}
			members, err := upgradeMembers(cmd.Context(), c)
			if err != nil {
				return err
			}
			digest, err := pushBinaries(cmd.Context(), c, keyFile, files)
			if err != nil {
				return err
			}
			if _, err := fmt.Fprint(cmd.ErrOrStderr(), members); err != nil {
				return err
			}
			if plan {
				return planUpgrade(cmd, c, a, &app, digest)
			}
			if _, err := c.ApplyApp(cmd.Context(), app, nil); err != nil {
				return err
			}
			sub := starling.Submission{App: follow.UpgradeApp, Artifact: digest, AllowEmpty: true, IdempotencyKey: rand.Text()}
			after := follow.EventsUntilNow(cmd.Context(), c)
			d, err := follow.Submit(cmd, a, func(ctx context.Context) (*starling.Deployment, error) { return c.Submit(ctx, sub) })
			if err != nil {
				return err
			}
			return follow.Deployment(cmd, c, a, d, after, detach)
		})
	f := c.Flags()
	f.StringVar(&keyFile, "key", filepath.Join(setup.OfflineDir, setup.UpgradeKeyFile), "private key that signs the binaries")
	f.StringSliceVar(&strategy.Waves, "waves", []string{"1", "10%", "50%", "100%"}, "waves of machines")
	f.DurationVar(&bake, "bake", 30*time.Second, "pause between waves")
	f.StringVar(&strategy.MaxFailed, "max-failed", "0", "machines that may fail, as a count or a percentage")
	f.DurationVar(&deadline, "deadline", 2*time.Hour, "time after which the upgrade fails")
	f.BoolVar(&plan, "plan", false, "only show what would happen")
	f.BoolVar(&detach, "detach", false, "return without waiting for the result")
	console.AddVerboseFlag(c)
	return c
}

func planUpgrade(cmd *cobra.Command, c *client.Client, a *command.Flags, app *starling.App, digest starling.Digest) error {
	p, err := c.Plan(cmd.Context(), starling.PlanRequest{App: follow.UpgradeApp, Artifact: digest, Spec: app})
	if err != nil {
		return err
	}
	if a.JSON {
		return console.PrintJSON(cmd.OutOrStdout(), p)
	}
	return console.Show(cmd, console.Style(cmd).Plan(p))
}

// checkNoneOutdated refuses an upgrade that would leave a listed node without work. It omits regions that do not answer.
func checkNoneOutdated(ctx context.Context, c *client.Client) error {
	regions, err := c.Regions(ctx)
	for _, region := range regions {
		var nodes []starling.NodeStatus
		if there, err := c.InRegion(ctx, region.Name); err == nil {
			nodes, _ = there.FindNodes(ctx, starling.NodeFilter{})
		}
		if i := slices.IndexFunc(nodes, func(n starling.NodeStatus) bool { return n.Alive && rpc.Outdated(n.Version) }); i >= 0 {
			return starling.Advise(fmt.Errorf("%s/%s runs %s, which is too far behind this release: nothing was changed", region.Name, nodes[i].Name, nodes[i].Version),
				"upgrade all nodes to 0.7.0 first, with the starling command of 0.7.0")
		}
	}
	return err
}

// upgradeMembers describes which servers, caches and workers of the contacted region will be upgraded. It fails if an
// ordinary app has the name follow.UpgradeApp.
func upgradeMembers(ctx context.Context, c *client.Client) (string, error) {
	switch app, err := c.App(ctx, follow.UpgradeApp); {
	case err == nil && !app.Deploy.Upgrade:
		return "", fmt.Errorf("the name %s is reserved for upgrades, but an ordinary app uses it", follow.UpgradeApp)
	case err != nil && !errors.Is(err, starling.ErrNotFound):
		return "", err
	}
	var in, out []string
	for _, role := range []starling.Role{starling.RoleServer, starling.RoleCache, starling.RoleWorker} {
		nodes, err := c.FindNodes(ctx, starling.NodeFilter{Role: role})
		if err != nil {
			return "", err
		}
		for _, n := range nodes {
			switch {
			case slices.Contains(in, n.Name), slices.Contains(out, n.Name):
			case n.Alive && n.Tags[starling.TagSelfUpgrade] == "true":
				in = append(in, n.Name)
			default:
				out = append(out, n.Name)
			}
		}
	}
	text := ""
	if len(in) > 0 {
		text = "upgraded before the machines, one at a time in each region; in this region: " + strings.Join(in, ", ") + "\n"
	}
	if len(out) > 0 {
		text += "warning: not upgraded, because they are down or have no upgrade block: " + strings.Join(out, ", ") + "\n"
	}
	return text, nil
}

// pushBinaries signs the files and stores them as one artifact.
func pushBinaries(ctx context.Context, c *client.Client, keyFile string, files []string) (_ starling.Digest, err error) {
	text, err := input.ReadFile(keyFile)
	if err != nil {
		return starling.Digest{}, starling.Advise(exit.BadInput(err), "--key must point to the private key from `starling cluster init` or `starling operator upgrade-key`")
	}
	key, err := upgrade.ParsePrivateKey(text)
	if err != nil {
		return starling.Digest{}, starling.Invalidf("--key", "%s: %v", keyFile, err)
	}
	dir, err := os.MkdirTemp("", "starling-upgrade-")
	if err != nil {
		return starling.Digest{}, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	for _, file := range files {
		if _, err := upgrade.Bundle(dir, file, key); err != nil {
			return starling.Digest{}, exit.BadInput(err)
		}
	}
	record, err := artifactcmd.PushDir(ctx, c.WithRetries(nil), dir) // the app may not exist yet
	if err != nil {
		return starling.Digest{}, err
	}
	return record.Digest, nil
}
