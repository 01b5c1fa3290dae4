package starling

import (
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
