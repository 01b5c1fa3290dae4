package distribute

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// SwarmConfig.Tree distributes a directory of programs instead of random bytes. The compared tools transfer a single
// file, so they get what their users would send: a .tar.zst, which each machine unpacks.

// measureTree sets c.Bytes to the size of c.Tree, and rejects options that require random content.
func (c *SwarmConfig) measureTree() error {
	if c.Tree == "" {
		return nil
	}
	if c.Delta > 0 || c.Simulate {
		return starling.Invalidf("--tree", "--delta and --simulate are for random content")
	}
	c.Bytes = 0
	err := filepath.WalkDir(c.Tree, func(_ string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		info, err := e.Info()
		if err == nil {
			c.Bytes += info.Size()
		}
		return err
	})
	if err != nil {
		return starling.Invalidf("--tree", "%s", err)
	}
	if c.Bytes == 0 {
		return starling.Invalidf("--tree", "%s holds no files", c.Tree)
	}
	return nil
}

// push stores what is to be distributed as an artifact.
func (c *SwarmConfig) push(ctx context.Context, api *client.Client, dir string, seed uint64) (*starling.Artifact, error) {
	if c.Tree != "" {
		return rig.PushFolder(ctx, api, "", c.Tree, artifact.Packing{SmallChunks: c.SmallChunks})
	}
	return c.pushRandom(ctx, api, dir, seed, nil)
}

// write creates the file that the compared tools distribute.
func (c *SwarmConfig) write(ctx context.Context, file string, seed uint64) error {
	if c.Tree == "" {
		return rig.WriteRandom(file, c.Bytes, seed)
	}
	const script = `set -o pipefail; tar -C "$1" -cf - . | zstd -3 -q -T0 -o "$2"`
	if out, err := exec.CommandContext(ctx, "bash", "-c", script, "bash", c.Tree, file).CombinedOutput(); err != nil {
		return fmt.Errorf("pack %s with tar and zstd: %w: %s", c.Tree, err, out)
	}
	return os.Chmod(file, 0o644)
}

// unpack returns the shell command that extracts the file after a compared tool has delivered it, or "" if none is needed.
func (c *SwarmConfig) unpack() string {
	if c.Tree == "" {
		return ""
	}
	return "mkdir tree && zstd -dcq " + content + " | tar -C tree -xf -"
}
