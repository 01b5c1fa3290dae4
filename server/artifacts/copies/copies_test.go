package copies_test

import (
	"context"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestFilesAreLostOnlyIfEveryPlaceWasChecked(t *testing.T) {
	var probeErr error
	b := servertest.NewBench(t, "us", func(c *server.Config) {
		c.Probe = func(context.Context, []string, starling.Digest) (bool, error) { return false, probeErr }
	}, servertest.USCache, servertest.Node("us", "c2", starling.RoleCache))
	term, artifact := b.Elect(), starling.Digest{1}
	b.Clock.Advance(time.Minute)
	b.Look(term)
	for i, step := range []struct {
		change func()
		want   starling.CopiesState
	}{
		{func() {}, starling.CopiesLost},
		{func() { probeErr = starling.ErrUnavailable }, starling.CopiesUnknown},
		{func() { probeErr = nil; b.Members.Alive("c2", false) }, starling.CopiesUnknown},
		{func() { b.Members.Alive("c2", true) }, starling.CopiesLost},
		{func() { term.State.Stored.Set(nil, false) }, starling.CopiesUnknown},
		{func() { term.State.Stored.Set(map[starling.Digest]bool{artifact: true}, true) }, starling.CopiesAvailable},
	} {
		step.change()
		if got := b.Server.Copies.Check(t.Context(), []string{"us"}, artifact); got.State != step.want {
			t.Errorf("step %d: %s, want %s", i, got.State, step.want)
		}
	}
}

func TestAbsentCacheLeavesTooFewCopies(t *testing.T) {
	b := servertest.OneRegion(t, 1)
	servertest.ToStaging(t, b, nil)
	if got := b.Server.Copies.Warnings(); len(got) > 0 {
		t.Errorf("with all caches: %+v", got)
	}
	b.Members.Alive(servertest.USCache.Name, false)
	servertest.Contains(t, servertest.Text(t, b.Server.Copies.Warnings()), "0 of 1 copies")
}
