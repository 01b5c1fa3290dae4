package bench

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// With SwarmConfig.Tree programs are distributed in place of random bytes. Rivals, which take one file, then
// distribute what their users would: a .tar.zst, which each machine unpacks.

// measureTree sets the size of what is distributed, and refuses what only random bytes are good for.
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
		return pushFolder(ctx, api, c.Tree)
	}
	return pushRandom(ctx, api, dir, c.Bytes, seed, nil)
}

// write writes the file that rivals distribute.
func (c *SwarmConfig) write(ctx context.Context, file string, seed uint64) error {
	if c.Tree == "" {
		return writeRandom(file, c.Bytes, seed)
	}
	const script = `set -o pipefail; tar -C "$1" -cf - . | zstd -3 -q -T0 -o "$2"`
	if out, err := exec.CommandContext(ctx, "bash", "-c", script, "bash", c.Tree, file).CombinedOutput(); err != nil {
		return fmt.Errorf("pack %s with tar and zstd: %w: %s", c.Tree, err, out)
	}
	return os.Chmod(file, 0o644)
}

// unpack is the command by which a rival's machine makes use of the file; empty: it is used as it is.
func (c *SwarmConfig) unpack() string {
	if c.Tree == "" {
		return ""
	}
	return "mkdir tree && zstd -dcq " + content + " | tar -C tree -xf -"
}
