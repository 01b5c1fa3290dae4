package load

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/bench/load/serving"
	"github.com/starlingdeploy/starling/bench/load/testapp"
)

// The serving apps of --serving-share.
const (
	visitorsPerSecond = 2
	maxStartSeconds   = 15
)

// visits counts the requests to serving apps. Unlike --serving, it does not tell which failures a fault or a bad release explains.
type visits struct {
	Requests int `json:"requests,omitempty"`
	Failed   int `json:"requests_failed,omitempty"`
}

// planServingApps gives a share of the apps the settings of starling init. None is in the monorepo, whose pushes would wait for their waves.
func (l *local) planServingApps(ctx context.Context) (err error) {
	for i, count := 0, 0; i < len(l.plans); i++ {
		a := &l.plans[i]
		if a.monorepo || float64(count) >= l.cfg.servingShare*float64(i+1) {
			continue
		}
		if a.serves, err = serving.InitSettings(ctx, l.cfg.bin, filepath.Join(l.world.Dir, "apps", a.name), count); err != nil {
			return fmt.Errorf("starling init for %s: %w", a.name, err)
		}
		a.program = true
		count++
	}
	return nil
}

func (r *record) servingScript() (string, error) {
	release := testapp.Release{App: r.app.name, Version: int(r.version), StartTime: time.Duration(r.version%maxStartSeconds) * time.Second, Unobserved: true}
	if r.kind == stepBad {
		release.Defect = testapp.Exits
	}
	return release.Script()
}

// visit sends requests to the serving apps until ctx ends.
func (l *local) visit(ctx context.Context, sum *visits) error {
	var mu sync.Mutex
	g, ctx := errgroup.WithContext(ctx)
	for _, a := range l.plans {
		if a.serves == nil {
			continue
		}
		g.Go(func() error {
			return serving.Visit(ctx, l.clients[a.home], a.name, visitorsPerSecond, func(failed bool) {
				mu.Lock()
				defer mu.Unlock()
				if sum.Requests++; failed {
					sum.Failed++
				}
			})
		})
	}
	return g.Wait()
}

// checkWatches marks the releases that a watch has rolled back so far. They have not shipped.
func (l *local) checkWatches(ctx context.Context, records []*record) error {
	for _, r := range records {
		if r.app.serves == nil || !r.succeeded() {
			continue
		}
		d, err := l.api(r.app).Deployment(ctx, r.deployment.ID)
		if err != nil {
			return err
		}
		if d.RevertedBy != "" {
			r.reverted, r.problem = true, "its watch has rolled it back with "+d.RevertedBy
		}
	}
	return nil
}
