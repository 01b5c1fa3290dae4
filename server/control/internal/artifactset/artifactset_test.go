package artifactset

import (
	"maps"
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestChangesAreMovedOnce(t *testing.T) {
	var from, to Changes
	from.Add(starling.Digest{1})
	from.Add(starling.Digest{2})
	to.Add(starling.Digest{3})
	from.MoveTo(&to)
	if want := map[starling.Digest]bool{{1}: true, {2}: true, {3}: true}; to.All || !maps.Equal(to.Some, want) || len(from.Some) > 0 {
		t.Errorf("moved %v, left %v", to, from)
	}
}

func TestAllStayChangedUntilTheyAreMoved(t *testing.T) {
	from, to := Changes{All: true}, Changes{}
	from.MoveTo(&to)
	from.Add(starling.Digest{1})
	from.MoveTo(&to)
	if !to.All || len(to.Some) > 0 || from.All {
		t.Errorf("moved %v, left %v", to, from)
	}
}

func TestTooManyChangesCountAsAll(t *testing.T) {
	var c Changes
	for i := range 16_384 {
		c.Add(starling.Digest{byte(i >> 8), byte(i)})
	}
	if c.All {
		t.Error("16,384 changes count as all")
	}
	if c.Add(starling.Digest{255}); !c.All || len(c.Some) > 16_384 {
		t.Errorf("after one more, all: %t, listed: %d", c.All, len(c.Some))
	}
}

func TestDiffering(t *testing.T) {
	got := Differing([]starling.Digest{{1}, {2}, {4}}, []starling.Digest{{1}, {3}, {4}, {5}})
	if want := []starling.Digest{{2}, {3}, {5}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
