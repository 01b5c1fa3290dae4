package load

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestExistingClusterIsLeftAsItWas(t *testing.T) {
	testenv.Slow(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	w, err := rig.Plan{Bin: testenv.Starling(t), Dir: t.TempDir(), Size: devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Workers: 1, Machines: 1}}.New()
	must(err)
	t.Cleanup(func() { must(w.Close()) })
	must(w.Start(t.Context()))
	api := w.API
	other, err := api.ApplyApp(t.Context(), starling.App{Name: "shop-1"}, nil)
	must(err)
	repo := rig.Repository{Dir: t.TempDir()}
	_, _, err = repo.Commit(t.Context(), nil)
	must(err)

	var largest int64
	run := func(interrupt bool, args ...string) (*trial.Outcome, error) {
		t.Helper()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		s := Scenario("", t.TempDir(), slog.New(slog.NewTextHandler(t.Output(), nil)))
		must(s.Params.Parse(append([]string{"--addr", "http://" + w.Procs[0].HTTP, "--targets", "role == web", "--apps=4", "--deployments=20", "--rate=100"}, args...)))
		out, runErr := s.Measure(ctx, func(what string, done, _ float64, _ string) {
			if interrupt && what == "deploying" && done > 0 {
				cancel()
			}
			if what == "removing apps and artifacts" {
				artifacts, err := api.Artifacts(t.Context())
				must(err)
				for _, a := range artifacts {
					largest = max(largest, a.Bytes)
				}
			}
		})
		testenv.Until(t, time.Minute, "only the other app remains", func() bool {
			apps, err := api.Apps(t.Context())
			must(err)
			artifacts, err := api.Artifacts(t.Context())
			must(err)
			return len(artifacts) == 0 && len(apps) == 1 && apps[0].Revision == other.Revision
		})
		return out, runErr
	}
	if _, err := run(false, "--prefix=shop"); !starling.IsInvalid(err) {
		t.Errorf("a prefix in use: %v", err)
	}
	if _, err := run(false, "--targets=role == none"); err == nil {
		t.Error("targets without a machine were accepted")
	}
	_, err = run(true, "--git", repo.Dir)
	testenv.WantError(t, err, context.Canceled, "")
	if _, err := run(false, "--files=3"); !starling.IsInvalid(err) {
		t.Errorf("--files without --size: %v", err)
	}
	out, err := run(false, "--size=2MB", "--files=20", "--change=5%")
	must(err)
	must(out.Broken)
	if largest < 2e6 || largest > 2.01e6 {
		t.Errorf("the largest artifact had %d bytes", largest)
	}
	if r := out.Result.(*result); r.Truth != "api" || r.Bad != 1 || r.GoodShipped+r.RollbacksShipped != 19 {
		t.Errorf("%+v", r)
	}
}
