package fleet_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestLargeFeedLosesASignatureAndIsDelayedOnlyWithManyApps(t *testing.T) {
	for _, set := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			b := servertest.NewBench(t, "us", func(c *server.Config) { servertest.WithCells(4)(c); c.ManyApps = set }, servertest.USCache)
			b.Elect()
			cell := b.Enlist(1)[0].Cell
			for i := range 40 {
				app := b.App(fmt.Sprint("app-", i), func(a *starling.App) { a.Deploy.Env = map[string]string{"LONG": strings.Repeat("x", 30_000)} })
				b.Must(raftfsm.TypeStart, raftfsm.Start{ID: b.Submit("d-"+app.Name, app.Name, b.Artifact("a")).ID})
			}
			b.Fed()
			synctest.Wait()
			for _, current := range []bool{false, true} {
				r, err := servertest.ClientOf(b.Server, servertest.Node("us", "m0", starling.RoleMachine)).Feed(t.Context(), rpc.FeedCursor{Cell: cell, List: current}, 0)
				if err != nil {
					t.Fatal(err)
				}
				if s, err := rpc.DecodeSignedFeed(r.Signed); err != nil || s.ListSignature == nil || (s.Signature == nil) != (set && current) {
					t.Errorf("many_apps = %t, current agent: %t: signatures %v and %v, error %v", set, current, s.Signature, s.ListSignature, err)
				}
			}
			// The contexts of those two requests are still open, as during a download.
			r, err := servertest.ClientOf(b.Server, servertest.Node("us", "m0", starling.RoleMachine)).Feed(t.Context(), rpc.FeedCursor{Cell: cell}, 0)
			if err != nil || (r.Signed == nil) != set {
				t.Errorf("many_apps = %t: a third download gets %d bytes, error %v", set, len(r.Signed), err)
			}
		})
	}
}
