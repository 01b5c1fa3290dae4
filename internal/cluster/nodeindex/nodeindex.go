// Package nodeindex finds the nodes that a selector matches without testing every node.
package nodeindex

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxKeys bounds the indexed keys. Terms on further keys are tested node by node.
const maxKeys = 64

// Index is an inverted index of nodes that do not change. It indexes a key at its first use, so it is not safe for concurrent use.
type Index struct {
	node  func(position int) *starling.Node
	all   []int
	byKey map[string]map[string][]int // positions, by key and value
}

// New indexes the positions below n. node returns nil for an empty position, and may reuse its result.
func New(n int, node func(position int) *starling.Node) *Index {
	x := &Index{node: node, byKey: map[string]map[string][]int{}}
	for i := range n {
		if node(i) != nil {
			x.all = append(x.all, i)
		}
	}
	return x
}

// Select returns the sorted positions of the nodes that any of the selectors matches.
func (x *Index) Select(selectors starling.AnyOf) (found []int) {
	for _, sel := range selectors {
		for _, i := range x.candidates(sel) {
			if sel.Matches(x.node(i)) {
				found = append(found, i)
			}
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// candidates returns the nodes that satisfy the narrowest term.
func (x *Index) candidates(sel starling.Selector) []int {
	fewest := x.all
	for key, values := range sel.RequiredValues() {
		byValue := x.valuesOf(key)
		if byValue == nil {
			continue
		}
		var positions []int
		for _, value := range values {
			positions = append(positions, byValue[value]...)
		}
		if len(positions) < len(fewest) {
			fewest = positions
		}
	}
	return fewest
}

func (x *Index) valuesOf(key string) map[string][]int {
	if x.byKey[key] == nil && len(x.byKey) < maxKeys {
		byValue := map[string][]int{}
		for _, i := range x.all {
			value := starling.SelectorValue(x.node(i), key)
			byValue[value] = append(byValue[value], i)
		}
		x.byKey[key] = byValue
	}
	return x.byKey[key]
}
