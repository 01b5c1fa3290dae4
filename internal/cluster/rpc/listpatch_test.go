package rpc

import (
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestPatchRebuildsTheList(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		lists := rapid.SliceOf(rapid.IntRange(0, 12))
		base, want := taggedList[int]{"tag", lists.Draw(t, "base")}, lists.Draw(t, "next")
		patch := base.diff(want, listOrder[int]{func(a, b *int) int { return *a/2 - *b/2 }, func(a, b *int) bool { return *a == *b }})
		if got, err := base.apply(overTheWire(t, patch)); err != nil || !slices.Equal(got, want) {
			t.Fatalf("got %v, %v, want %v", got, err, want)
		}
	})
}

func TestPatchOutOfBoundsIsRefused(t *testing.T) {
	base := taggedList[int]{"tag", []int{1, 2}}
	for _, edits := range [][]ListEdit[int]{
		{{From: -1}}, {{Count: -1}}, {{From: 1, Count: 2}}, {{From: math.MaxInt, Count: 1}}, {{Count: 2}, {Count: 1}},
	} {
		if _, err := base.apply(&ListPatch[int]{"tag", edits}); !starling.IsInvalid(err) {
			t.Errorf("%v: %v", edits, err)
		}
	}
}
