// Package inprocess runs the nodes of a devcluster inside a test, on real sockets. The test's program must act as a keeper of releases.
package inprocess

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/starlingdeploy/starling/agent"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/node"
)

// Cluster ends with its test, together with its apps.
type Cluster struct {
	*devcluster.World
	t     *testing.T
	stops sync.Map // of func(), by name
}

// New writes a cluster's files, and runs nothing yet.
func New(t *testing.T, size devcluster.Size) *Cluster {
	t.Helper()
	w, err := devcluster.New("", t.TempDir(), size)
	if err != nil {
		t.Fatal(err)
	}
	c := &Cluster{World: w, t: t}
	t.Cleanup(func() {
		var all sync.WaitGroup
		for _, p := range w.Procs {
			all.Go(func() { c.End(p.Name); EndApps(t, p) })
		}
		all.Wait()
		if err := w.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// Run starts one node. Its notifications may go to loopback.
func (c *Cluster) Run(p *devcluster.Proc) {
	c.t.Helper()
	cfg, err := node.Load([]string{p.Config})
	if err != nil {
		c.t.Fatal(err)
	}
	if cfg.Server != nil {
		cfg.Server.NotifyLocal = true
	}
	if err := cfg.Finish(); err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	log := LogTo(c.t, p.Log)
	var running sync.WaitGroup
	running.Go(func() {
		if err := node.Run(ctx, cfg, log, nil); err != nil {
			c.t.Errorf("%s: %v", p.Name, err)
		}
	})
	c.stops.Store(p.Name, func() { cancel(); running.Wait() })
}

// End shuts a node down, if it runs, and waits for that.
func (c *Cluster) End(name string) {
	if stop, ok := c.stops.LoadAndDelete(name); ok {
		stop.(func())()
	}
}

// EndApps ends what a machine's agent has left running.
func EndApps(t *testing.T, p *devcluster.Proc) {
	if err := agent.EndApps(filepath.Join(filepath.Dir(p.Config), "data", "machine"), slog.Default()); err != nil {
		t.Errorf("%s: %v", p.Name, err)
	}
}

// LogTo returns a logger that writes to a file. The file's end is shown if the test fails.
func LogTo(t *testing.T, name string) *slog.Logger {
	t.Helper()
	f, err := os.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if closeErr := f.Close(); t.Failed() {
			b, err := os.ReadFile(name)
			t.Logf("%s (read error: %v):\n%s", filepath.Base(filepath.Dir(name)), errors.Join(closeErr, err), b[max(0, len(b)-6000):])
		}
	})
	return slog.New(slog.NewTextHandler(f, nil))
}
