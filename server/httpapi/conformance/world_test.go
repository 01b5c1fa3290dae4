package conformance

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/starlingdeploy/starling/e2e/inprocess"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/node"
)

// TestMain lets machines start the test program as the keeper of a release.
func TestMain(m *testing.M) {
	if len(os.Args) < 2 || os.Args[1] != node.KeeperCommand {
		os.Exit(m.Run())
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := node.KeepRelease(ctx, os.Args[2:])
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start runs a cluster, with pairs of texts replaced in its agent files.
func start(t *testing.T, size devcluster.Size, edits ...string) *inprocess.Cluster {
	c := inprocess.New(t, size)
	for _, p := range c.Procs {
		file, err := os.ReadFile(p.Config)
		must(t, err)
		must(t, os.WriteFile(p.Config, []byte(strings.NewReplacer(edits...).Replace(string(file))), 0o600))
		c.Run(p)
	}
	return c
}

func dataDir(p *devcluster.Proc) string { return filepath.Join(filepath.Dir(p.Config), "data") }

// commit adds a commit to the repository in dir, which it makes if need be.
func commit(t *testing.T, dir, version string) (sha string) {
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `git init -q -b main 2>/dev/null; echo "$0" >version; git add .
		git -c user.name=T -c user.email=t@starling.example commit -qm "$0"; git rev-parse HEAD`, version)
	cmd.Dir = dir
	out, err := cmd.Output()
	must(t, err)
	return strings.TrimSpace(string(out))
}
