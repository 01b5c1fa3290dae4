package status_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestStatusIsSharedOnlyWithManyApps(t *testing.T) {
	for _, set := range []bool{false, true} {
		b := servertest.NewBench(t, "us", func(c *server.Config) { c.ManyApps = set })
		b.Elect()
		for i := range 100 {
			b.App(fmt.Sprint("app-", i), nil)
		}
		expectQueued := func(want bool) {
			t.Helper()
			list, err := b.Server.Status.RecentStatuses(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if next := list.Apps[0].Next; (next != nil) != want {
				t.Errorf("many_apps = %t: the next deployment is %+v", set, next)
			}
		}
		expectQueued(false)
		b.Submit("d1", "app-0", starling.Digest{})
		expectQueued(!set)
		b.Clock.Advance(time.Second)
		expectQueued(true)
	}
}
