package starling

import "slices"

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
