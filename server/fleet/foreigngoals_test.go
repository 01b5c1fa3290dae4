package fleet_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestOnlyGoalsWithoutLocalMachinesAreBatched(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := servertest.NewBench(t, "us", servertest.WithCells(4), servertest.USCache)
		term := b.Elect()
		ticket, artifact, apps := b.Enlist(1)[0], b.Artifact("v1"), 0
		deploy := func(targets string) {
			apps++
			name := fmt.Sprint("app", apps)
			b.App(name, func(a *starling.App) { a.Deploy.Targets = targets })
			b.Submit("d-"+name, name, artifact)
			b.Look(term)
		}
		wantMissing := func(after time.Duration, want int) {
			t.Helper()
			time.Sleep(after)
			res, err := servertest.ClientOf(b.Server, servertest.Node("us", "m0", starling.RoleMachine)).Feed(t.Context(), rpc.FeedCursor{Cell: ticket.Cell}, 0)
			if err != nil {
				t.Fatal(err)
			}
			if got := apps - len(servertest.FeedOf(t, res).Goals); got != want {
				t.Fatalf("the feed lacks %d goals, want %d", got, want)
			}
		}
		for range 40 {
			deploy("")
		}
		b.Fed()
		wantMissing(time.Second, 0)
		deploy("role == db")
		deploy("region == eu")
		wantMissing(time.Second, 2)
		deploy("role == web")
		wantMissing(time.Millisecond, 0)
		deploy("role == db")
		wantMissing(time.Second, 1)
		wantMissing(10*time.Second, 0)
	})
}
