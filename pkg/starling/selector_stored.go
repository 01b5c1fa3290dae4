package starling

import (
	"regexp"
	"slices"
	"strings"
)

// StoredSelector reads a selector that was accepted before: by the present rules or, where
// those refuse it, by the ones that programs of level 2 go by (RuledSelector). So neither
// servers nor machines lose what runs when they are upgraded.
func StoredSelector(s string) (Selector, error) {
	sel, err := ParseSelector(s)
	if err == nil {
		return sel, nil
	}
	if before, ok := RuledSelector(s); ok {
		return before, nil
	}
	return Selector{}, err
}

const ruledWord = `[A-Za-z0-9_.:/-]+`

var (
	ruledAndRE = regexp.MustCompile(`\s+(?:and|&&)\s+`)
	ruledCmpRE = regexp.MustCompile(`^(` + ruledWord + `)\s*(==|!=)\s*"?(` + ruledWord + `)"?$`)
	ruledInRE  = regexp.MustCompile(`^(` + ruledWord + `)\s+(not\s+)?in\s*[(\[]([^)\]]*)[)\]]$`)
)

// RuledSelector reads a selector as programs of level 2 do, false if they refuse it. Those know
// no quotes but double ones at the ends of a value, take any bracket for any other, and a list
// for what stands between commas. It is closed: nothing is to be added.
func RuledSelector(s string) (Selector, bool) {
	var sel Selector
	if len(s) > MaxSelectorBytes {
		return sel, false
	}
	if strings.TrimSpace(s) == "" {
		return sel, true
	}
	for _, part := range ruledAndRE.Split(strings.TrimSpace(s), -1) {
		if m := ruledCmpRE.FindStringSubmatch(part); m != nil {
			sel.terms = append(sel.terms, term{m[1], m[2] == "!=", []string{m[3]}})
			continue
		}
		m := ruledInRE.FindStringSubmatch(part)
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

// CommonTargets returns a selector's text as programs of every level read it alike: the text
// itself or, where programs of level 2 take it for something else, the normal form. A few
// values, as those with commas, have no common form.
func CommonTargets(s string) string {
	sel, err := ParseSelector(s)
	if err != nil {
		return s // stored long ago: all fall back to the same rules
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
