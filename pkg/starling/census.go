package starling

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Bounds of a census.
const (
	maxCensusValues = 50 // of one key
	maxCensusNamed  = 5  // values that a warning names
)

// Census counts machines by selector key, then by value, so that misspelled values can be reported. Machines that lack
// a tag count under the empty value.
type Census map[string]map[string]int

// Count adds a machine to c, under the key of each term that is not negated.
func (s Selector) Count(c Census, n *Node) {
	for i, t := range s.terms {
		if t.negate || slices.ContainsFunc(s.terms[:i], func(o term) bool { return !o.negate && o.key == t.key }) {
			continue
		}
		if c[t.key] == nil {
			c[t.key] = map[string]int{}
		}
		c[t.key][n.value(t.key)]++
	}
}

// Add merges the census of other machines into c.
func (c Census) Add(o Census) {
	for key, values := range o {
		if c[key] == nil {
			c[key] = map[string]int{}
		}
		for v, n := range values {
			c[key][v] += n
		}
	}
}

// Bound limits the number of values per key in c. It keeps those that s names, similar ones, and the most frequent others.
func (s Selector) Bound(c Census) {
	for key, values := range c {
		if len(values) <= maxCensusValues {
			continue
		}
		kept := map[string]int{}
		for _, t := range s.terms {
			for _, v := range t.values {
				if n, ok := values[v]; ok && t.key == key && len(kept) < maxCensusValues {
					kept[v] = n
				}
			}
		}
		for _, v := range s.others(key, values) {
			if len(kept) == maxCensusValues {
				break
			}
			kept[v] = values[v]
		}
		c[key] = kept
	}
}

// others lists the values of a key: first the closest matches for values of s that no machine has, then the rest by
// descending frequency.
func (s Selector) others(key string, values map[string]int) []string {
	all := slices.DeleteFunc(slices.Collect(maps.Keys(values)), func(v string) bool { return v == "" })
	slices.SortFunc(all, func(a, b string) int {
		return cmp.Or(cmp.Compare(values[b], values[a]), cmp.Compare(a, b))
	})
	for _, t := range s.terms {
		for _, v := range t.values {
			if like := Closest(v, all); t.key == key && values[v] == 0 && like != "" {
				i := slices.Index(all, like)
				all = slices.Insert(slices.Delete(all, i, i+1), 0, like)
			}
		}
	}
	return all
}

// Misses returns a warning for each value that the selector requires and no machine has. Each warning lists existing
// values, the most similar first.
func (s Selector) Misses(c Census) []string {
	var out []string
	for _, t := range s.terms {
		values := c[t.key]
		if t.negate || len(values) == 0 {
			continue
		}
		for _, v := range t.values {
			if values[v] > 0 {
				continue
			}
			one := Selector{terms: []term{{key: t.key, values: []string{v}}}}
			out = append(out, Clip(fmt.Sprintf("no machine has %s %s%s", t.key, quoted(v), describeValues(one.others(t.key, values), values)), MaxReasonBytes))
		}
	}
	return out
}

func describeValues(all []string, values map[string]int) string {
	if len(all) == 0 {
		return ", or any other value"
	}
	var named []string
	for _, v := range all[:min(len(all), maxCensusNamed)] {
		named = append(named, fmt.Sprintf("%s (%d)", quoted(v), values[v]))
	}
	text := "; existing values: " + strings.Join(named, ", ")
	if more := len(all) - len(named); more > 0 {
		text += " and others"
	}
	return text
}
