package rig

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/starlingdeploy/starling/bench/rig/lab"
)

// CommandOn prepares a command line to run on a host.
func CommandOn(ctx context.Context, h lab.Host, words ...string) *exec.Cmd {
	words = append(h.Prefix(), words...)
	return exec.CommandContext(ctx, words[0], words[1:]...)
}

// Script prepares a shell script that runs in a directory, and ends at its first failure.
func Script(ctx context.Context, dir, script string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Dir = dir
	return cmd
}

// Output runs a command, and returns its trimmed output. A failure includes its standard error.
func Output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%w: %.2000s", err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

// MakeAbsolute prepares paths for processes that have other working directories. Empty ones stay empty.
func MakeAbsolute(paths ...*string) (err error) {
	for _, p := range paths {
		if *p != "" && err == nil {
			*p, err = filepath.Abs(*p)
		}
	}
	return err
}
