package conformance

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/starlingdeploy/starling/agent"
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

// cluster is a world whose processes live in this one, on real sockets.
type cluster struct {
	*devcluster.World
	stop map[string]func() // by name; waits for the end
}

// start runs a world, with pairs of texts replaced in its agent files.
func start(t *testing.T, size devcluster.Size, edits ...string) cluster {
	w, err := devcluster.New("", t.TempDir(), size)
	must(t, err)
	c := cluster{w, map[string]func(){}}
	t.Cleanup(func() {
		var all sync.WaitGroup
		for _, stop := range c.stop {
			all.Go(stop)
		}
		all.Wait()
		for _, p := range w.Procs {
			if t.Failed() {
				t.Logf("%s:\n%s", p.Name, p.Tail())
			}
			must(t, agent.EndApps(filepath.Join(dataDir(p), "machine"), slog.Default()))
		}
		must(t, w.Close())
	})
	for _, p := range w.Procs {
		file, err := os.ReadFile(p.Config)
		must(t, err)
		must(t, os.WriteFile(p.Config, []byte(strings.NewReplacer(edits...).Replace(string(file))), 0o600))
		c.stop[p.Name] = run(t, p)
	}
	return c
}

func run(t *testing.T, p *devcluster.Proc) (stop func()) {
	cfg, err := node.Load([]string{p.Config})
	must(t, err)
	if cfg.Server != nil {
		cfg.Server.NotifyLocal = true
	}
	must(t, cfg.Finish())
	log, err := os.Create(p.Log)
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		defer log.Close()
		if err := node.Run(ctx, cfg, slog.New(slog.NewTextHandler(log, nil)), nil); err != nil {
			t.Errorf("%s: %v", p.Name, err)
		}
	})
	return func() { cancel(); running.Wait() }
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
