package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"github.com/starlingdeploy/starling/agent/driver/native"
	"github.com/starlingdeploy/starling/agent/jobrun"
	"github.com/starlingdeploy/starling/agent/vault"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// EndApps stops all keepers and releases of a data directory, and removes their secrets. No agent may use the directory
// meanwhile. It is for decommissioning a machine: an agent that merely exits leaves its apps running.
func EndApps(dataDir string, log *slog.Logger) error {
	dir, err := filepath.Abs(dataDir)
	if err != nil {
		return fmt.Errorf("end apps: %w", err)
	}
	return errors.Join(stopApps(dir, log), vault.RemoveAll(dir))
}

// stopApps stops all apps of a data directory at once, each as its record says.
func stopApps(dir string, log *slog.Logger) error {
	entries, err := os.ReadDir(filepath.Join(dir, appsDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("end apps: %w", err)
	}
	all := make([]error, len(entries))
	var ending sync.WaitGroup
	for i, e := range entries {
		ending.Go(func() {
			app := appDir(filepath.Join(dir, appsDir, e.Name()))
			var running *starling.Goal
			if rec, err := loadRecord(app); err == nil {
				running = rec.Running
			}
			o := &appOps{native: native.New(native.Config{AppDir: string(app), Log: log})}
			if running != nil {
				all[i] = o.native.DrainKept(context.Background(), &running.Deploy)
			}
			runs := &jobrun.Store{Dir: app.join(runsName), Log: log}
			runs.StopAll(context.Background(), "the machine was taken out of service")
			all[i] = errors.Join(all[i], o.stopAll(running))
		})
	}
	ending.Wait()
	return errors.Join(all...)
}
