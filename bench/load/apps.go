package load

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	parallelApps = 32 // that are created or deleted at once

	versionFile = "version"
	goodFile    = "good" // empty in a bad release
	// A program sleeps for this many seconds plus its version, so that its command line shows what runs.
	sleepBaseS = 900_000_000
)

type app struct {
	*appPlan
	history
}

func newApps(plans []appPlan) []*app {
	apps := make([]*app, len(plans))
	for i := range plans {
		apps[i] = &app{appPlan: &plans[i]}
	}
	return apps
}

// spec has the settings of an app file that tunes nothing.
// Most apps have only a hook, because health checks would use CPU while nothing is deployed.
func (a *appPlan) spec() starling.App {
	d := starling.DeploySpec{Targets: a.targets, Strategy: starling.Strategy{AutoRevert: true, Queue: starling.QueueLatest}}
	check := []string{"test", "-s", goodFile}
	switch {
	case a.serves != nil:
		d = *a.serves
		d.Run, d.Targets, d.DeregisterDelay = []string{"sh", "run.sh"}, a.targets, starling.Duration(3*time.Second)
	case a.program:
		d.Run, d.Health = []string{"sh", "run.sh"}, &starling.Health{Exec: check}
	default:
		d.Hooks.Post = check
	}
	return starling.App{Name: a.name, Home: a.home, Deploy: d}
}

// files returns the content of the release.
func (r *record) files() map[string]string {
	files := map[string]string{versionFile: fmt.Sprint(r.version), goodFile: "yes"}
	if r.kind == stepBad {
		files[goodFile] = ""
	}
	if r.app.program {
		files["run.sh"] = fmt.Sprintf("test -s %s && exec sleep %d\n", goodFile, sleepBaseS+r.version)
	}
	return files
}

// commitFiles returns the releases of records, each in a directory of its app's name.
func commitFiles(records []*record) (_ rig.Files, err error) {
	all := rig.Files{}
	for _, r := range records {
		files := r.files()
		if r.app.serves != nil {
			if files["run.sh"], err = r.servingScript(); err != nil {
				return nil, err
			}
		}
		for name, content := range files {
			all[r.app.name+"/"+name] = content
		}
	}
	return all, nil
}

// createApps stops at the first error. It lets requests in progress finish, so that the caller knows what exists.
func createApps(ctx context.Context, apps []*app, tell trial.Progress, create func(context.Context, *appPlan) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelApps)
	var done atomic.Int64
	for _, a := range apps {
		g.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
			defer cancel()
			if err := create(ctx, a.appPlan); err != nil {
				return fmt.Errorf("create app %s: %w", a.name, err)
			}
			tell.Tell("creating apps", float64(done.Add(1)), float64(len(apps)), "apps")
			return nil
		})
	}
	return g.Wait()
}
