package neighbours

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

func TestSources(t *testing.T) {
	d := NewDirectories()
	art := starling.DigestOf([]byte("v1"))
	learn := func(region string, rtt time.Duration, placed bool, alive bool) {
		c := teststate.Node(region, "c1", starling.RoleCache)
		c.Alive = alive
		b := rpc.MirrorBatch{Directory: rpc.Directory{Region: region, Caches: []starling.Node{c}}}
		if placed {
			b.Placed = []starling.Digest{art}
		}
		d.Learn(b, time.Time{})
		d.Measured(region, "", rtt)
	}
	learn("far", 200*time.Millisecond, true, true)
	learn("near", 20*time.Millisecond, true, true)
	learn("dead", 10*time.Millisecond, true, false)
	learn("none", 5*time.Millisecond, false, true)
	learn("origin", 90*time.Millisecond, false, true)
	learn("self", 0, true, true)
	learn("fetching", time.Millisecond, false, true)
	var got []string
	sources := func() []rpc.Source { return d.StableSources(art, "origin", "far fetching origin self", "self") }
	sources()
	d.Measured("near", "", time.Second) // one slow answer must not change the wants of all apps
	for _, s := range sources() {
		got = append(got, s.Region)
		if s.Origin != (s.Region == "origin") || s.Fetching != (s.Region == "fetching") {
			t.Errorf("wrong flags: %+v", s)
		}
	}
	if want := []string{"near", "origin", "far", "fetching"}; !slices.Equal(got, want) {
		t.Errorf("sources %v, want %v", got, want)
	}
	v := d.At()
	learn("near", 20*time.Millisecond, true, true)
	if d.At() != v {
		t.Error("the same directory again counts as a change")
	}
	learn("near", 20*time.Millisecond, false, true)
	if d.At() == v {
		t.Error("a lost artifact is no change")
	}
	if got := sources(); len(got) != 3 {
		t.Errorf("sources after a region has lost the artifact: %v", got)
	}
	learn("dead", 10*time.Millisecond, true, true)
	if got := sources(); got[0].Region != "dead" {
		t.Errorf("sources after a cache has returned: %v", got)
	}
}
