package neighbours

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/internal/artifactset"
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

// tellPlaced passes on a batch of a region that has one cache.
func tellPlaced(d *Directories, region string, placed ...starling.Digest) {
	caches := []starling.Node{teststate.Node(region, "c1", starling.RoleCache)}
	d.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: region, Caches: caches}, Placed: placed}, start)
}

func TestWhichRegionsHoldAnArtifact(t *testing.T) {
	d, art := NewDirectories(), starling.Digest{1}
	tellPlaced(d, "eu", starling.Digest{3}, starling.Digest{2}, art)
	tellPlaced(d, "us", starling.Digest{2})
	if got := d.Holding(art); !slices.Equal(got, []string{"eu"}) {
		t.Errorf("held by %v", got)
	}
	for region, want := range map[string]bool{"eu": true, "us": false, "unknown": false} {
		if d.HasPlaced(region, art) != want {
			t.Errorf("placed in %s: want %t", region, want)
		}
	}
}

func TestChangedSourcesAreReported(t *testing.T) {
	d := NewDirectories()
	var joined, placed artifactset.Changes
	tellPlaced(d, "eu", starling.Digest{1}, starling.Digest{2})
	d.TakeChanges(&joined)
	tellPlaced(d, "eu", starling.Digest{2}, starling.Digest{3})
	d.TakeChanges(&placed)
	if !joined.All || placed.All || !maps.Equal(placed.Some, map[starling.Digest]bool{{1}: true, {3}: true}) {
		t.Errorf("after a new region: %v; after its next list: %v", joined, placed)
	}
}

func TestWhenSourcesAreOrderedAgain(t *testing.T) {
	art := starling.Digest{1}
	for name, c := range map[string]struct {
		origin, fetchers, first string
		dropped                 bool
	}{
		"not after a measurement": {first: "eu"},
		"with another origin":     {origin: "eu", first: "us"},
		"with other fetchers":     {fetchers: "ap", first: "us"},
		"after they were dropped": {dropped: true, first: "us"},
	} {
		d := NewDirectories()
		for _, region := range []string{"eu", "us"} {
			tellPlaced(d, region, art)
			d.Measured(region, "", time.Millisecond)
		}
		d.StableSources(art, "", "", "self")
		if d.Measured("eu", "", time.Second); c.dropped {
			d.DropSources(art)
		}
		if got := d.StableSources(art, c.origin, c.fetchers, "self"); len(got) != 2 || got[0].Region != c.first {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
