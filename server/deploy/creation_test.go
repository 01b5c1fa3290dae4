package deploy_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestConcurrentCreationHasOneWinnerAndTellsTheOthers(t *testing.T) {
	inFarWorld(t, func(t *testing.T, w *servertest.FarWorld) {
		time.Sleep(5 * time.Second)
		regions := []string{"us", "ap", "eu"}
		for i := range 6 {
			name, errs := fmt.Sprint("app", i), make([]error, len(regions))
			var wg sync.WaitGroup
			for n, region := range regions {
				wg.Go(func() {
					time.Sleep(time.Duration(n*i) * 3 * time.Millisecond)
					_, errs[n] = w.Server(region).Deploy.ApplyApp(w.Ctx, "ann", starling.App{Name: name}, nil)
				})
			}
			wg.Wait()
			time.Sleep(5 * time.Second)
			home := w.Server("us").Replica.View().HomeOf(name)
			for n, region := range regions {
				if got := w.Server(region).Replica.View().HomeOf(name); got != home || (errs[n] == nil) != (region == home) {
					t.Errorf("%s in %s: home %s, want %s; its caller got %v", name, region, got, home, errs[n])
				}
			}
		}
	})
}

func TestAppWithAReleaseKeepsItsNameAfterAPartition(t *testing.T) {
	inFarWorld(t, func(t *testing.T, w *servertest.FarWorld) {
		w.Isolated.Store("ap")
		time.Sleep(15 * time.Second)
		if _, err := w.Server("ap").Deploy.ApplyApp(w.Ctx, "bob", starling.App{Name: "web"}, nil); err != nil {
			t.Fatal(err)
		}
		w.Apply("", starling.Strategy{Gate: starling.GateQuorum})
		d := w.Await(w.Deploy('1'), starling.PhaseSucceeded)
		w.Isolated.Store("")
		testenv.Until(t, 30*time.Second, "ap gives up its app", func() bool {
			a, _ := w.Server("ap").Replica.App("web")
			return a.Home == "us" && a.Displaced == "ap"
		})
		switchesWithin(w, time.Second, "ap", d.Artifact)
	})
}
