package starling

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// StoredSelector parses a selector that was accepted earlier. If ParseSelector rejects it, it falls back to the
// grammar of compatibility level 2 (RuledSelector), so that running apps keep their targets after an upgrade.
func StoredSelector(s string) (Selector, error) {
	sel, err := ParseSelector(s)
	if err == nil {
		return sel, nil
	}
	if placed, ok := parsePlacement(s); ok {
		return placed, nil
	}
	if before, ok := RuledSelector(s); ok {
		return before, nil
	}
	return Selector{}, err
}

const legacyWord = `[A-Za-z0-9_.:/-]+`

var (
	legacyAndRE = regexp.MustCompile(`\s+(?:and|&&)\s+`)
	legacyCmpRE = regexp.MustCompile(`^(` + legacyWord + `)\s*(==|!=)\s*"?(` + legacyWord + `)"?$`)
	legacyInRE  = regexp.MustCompile(`^(` + legacyWord + `)\s+(not\s+)?in\s*[(\[]([^)\]]*)[)\]]$`)
)

// RuledSelector parses a selector with the legacy grammar of compatibility level 2, and reports whether it is valid.
// That grammar has only double quotes at the ends of a value, treats round and square brackets alike, and splits lists
// at every comma. It must not be extended.
func RuledSelector(s string) (Selector, bool) {
	var sel Selector
	if len(s) > MaxSelectorBytes {
		return sel, false
	}
	if strings.TrimSpace(s) == "" {
		return sel, true
	}
	for _, part := range legacyAndRE.Split(strings.TrimSpace(s), -1) {
		if m := legacyCmpRE.FindStringSubmatch(part); m != nil {
			sel.terms = append(sel.terms, term{m[1], m[2] == "!=", []string{m[3]}})
			continue
		}
		m := legacyInRE.FindStringSubmatch(part)
		if m == nil {
			return Selector{}, false
		}
		t := term{key: m[1], negate: m[2] != ""}
		for v := range strings.SplitSeq(m[3], ",") {
			if v = strings.Trim(strings.TrimSpace(v), `"`); v != "" {
				t.values = append(t.values, v)
			}
		}
		sel.terms = append(sel.terms, t)
	}
	return sel, true
}

// CommonTargets returns a form of the selector that all releases parse alike: s itself, or its normal form if
// RuledSelector would read s differently. A few values, such as those with commas, have no common form.
func CommonTargets(s string) string {
	sel, err := ParseSelector(s)
	if err != nil {
		return s // a legacy selector: all releases use the legacy grammar for it
	}
	before, ok := RuledSelector(s)
	if ok && slices.EqualFunc(sel.terms, before.terms, func(a, b term) bool { return a.equal(b) }) {
		return s
	}
	if normal := sel.String(); len(normal) <= MaxSelectorBytes {
		return normal
	}
	return s
}

// ExcludesRegion reports whether the selector's terms on the key "region" rule out every machine
// of a region. Other keys prove nothing: a matching machine could join any region.
func (s Selector) ExcludesRegion(region string) bool {
	n := Node{Region: region}
	return slices.ContainsFunc(s.terms, func(t term) bool { return t.key == "region" && !t.matches(&n) })
}

// ExcludesRegion reports whether the targets rule out every machine of a region. Targets that
// cannot be parsed exclude nothing.
func (d *DeploySpec) ExcludesRegion(region string) bool {
	sel, err := StoredSelector(d.Targets)
	return err == nil && sel.ExcludesRegion(region)
}

// Requires reports whether every machine that the selector can match has a tag with this value.
func (s Selector) Requires(tag, value string) bool {
	return slices.ContainsFunc(s.terms, func(t term) bool {
		return t.key == tag && !t.negate && !slices.ContainsFunc(t.values, func(v string) bool { return v != value })
	})
}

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

// Closest returns the element of names that name most likely misspells, or "" if none is similar.
func Closest(name string, names []string) string {
	best, beyond := "", 2+len(name)/4
	for _, n := range names {
		if d := distance(strings.ToLower(name), strings.ToLower(n)); d < beyond {
			best, beyond = n, d
		}
	}
	return best
}

// maxComparedBytes is the longest name that Closest compares.
const maxComparedBytes = 64

// distance returns the restricted Damerau-Levenshtein distance: the number of byte insertions, deletions,
// substitutions and adjacent swaps that turn a into b.
func distance(a, b string) int {
	if len(a) > maxComparedBytes || len(b) > maxComparedBytes {
		return maxComparedBytes
	}
	var before []int
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		next := make([]int, len(b)+1)
		next[0] = i + 1
		for j := range len(b) {
			cost := 1
			if a[i] == b[j] {
				cost = 0
			}
			next[j+1] = min(next[j]+1, row[j+1]+1, row[j]+cost)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				next[j+1] = min(next[j+1], before[j-1]+1)
			}
		}
		before, row = row, next
	}
	return row[len(b)]
}
