package nodeindex

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestSelectFindsWhatSelectorsMatch(t *testing.T) {
	node := func(i int) *starling.Node {
		if i%7 == 0 {
			return nil
		}
		return &starling.Node{Name: fmt.Sprint(i), Zone: fmt.Sprint(i % 3), Tags: map[string]string{fmt.Sprint("k", i%2): fmt.Sprint(i % 5)}}
	}
	terms := rapid.StringMatching(`(name|zone|k0|k1|k\d\d) (== [0-5]|!= [0-5]|(not )?in \([0-5], [0-5]\))`)
	index := New(50, node)
	rapid.Check(t, func(t *rapid.T) {
		var selectors starling.AnyOf
		for _, list := range rapid.SliceOfN(rapid.SliceOfN(terms, 0, 3), 0, 3).Draw(t, "selectors") {
			sel, err := starling.ParseSelector(strings.Join(list, " and "))
			if err != nil {
				t.Fatal(err)
			}
			selectors = append(selectors, sel)
		}
		var want []int
		for i := range 50 {
			if n := node(i); n != nil && selectors.Matches(n) {
				want = append(want, i)
			}
		}
		if got := index.Select(selectors); !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}
