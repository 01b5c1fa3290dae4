package view

import (
	"cmp"
	"regexp"
	"slices"
)

// groupBy returns the groups of items with equal keys, the largest first.
func groupBy[T any](all []T, key func(T) string) (groups [][]T) {
	index := map[string]int{}
	for _, item := range all {
		k := key(item)
		if _, ok := index[k]; !ok {
			index[k], groups = len(groups), append(groups, nil)
		}
		groups[index[k]] = append(groups[index[k]], item)
	}
	slices.SortStableFunc(groups, func(a, b []T) int { return cmp.Compare(len(b), len(a)) })
	return groups
}

// Distinct returns the different names of items, sorted.
func Distinct[T any](all []T, name func(T) string) (names []string) {
	for _, item := range all {
		names = append(names, name(item))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

var digitsRE, statusRE = regexp.MustCompile(`\d+`), regexp.MustCompile(`(exit status|answered) \d+`)

// withoutDigits is the key that groups texts which differ only in numbers.
func withoutDigits(text string) string { return digitsRE.ReplaceAllString(text, "") }
