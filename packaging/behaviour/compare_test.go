package behaviour

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// compare returns the differences as "OBSERVATION - LINE" for what only before has, and "OBSERVATION + LINE" for after.
func compare(before, after recording) []string {
	all := maps.Clone(before)
	maps.Copy(all, after)
	var differences []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		a, inBefore := before[name]
		b, inAfter := after[name]
		var changes []string
		switch {
		case !inAfter:
			changes = []string{"- <observation>"}
		case !inBefore:
			changes = []string{"+ <observation>"}
		case len(a.documents) == 1 && len(b.documents) == 1:
			changes = diffJSON("$", a.documents[0], b.documents[0])
		case len(a.documents) > 0:
			changes = diffJSON("documents", a.documents, b.documents)
		default:
			changes = diffLines(a.lines, b.lines)
		}
		for _, change := range changes {
			differences = append(differences, strings.TrimSpace(name+" "+change))
		}
	}
	return differences
}

// diffLines returns the lines outside a longest common subsequence.
func diffLines(a, b []string) []string {
	common := make([][]int, len(a)+1) // common[i][j] is its length for a[i:] and b[j:]
	for i := range common {
		common[i] = make([]int, len(b)+1)
	}
	for i := range slices.Backward(a) {
		for j := range slices.Backward(b) {
			common[i][j] = max(common[i+1][j], common[i][j+1])
			if a[i] == b[j] {
				common[i][j] = common[i+1][j+1] + 1
			}
		}
	}
	var changes []string
	for i, j := 0, 0; i < len(a) || j < len(b); {
		switch {
		case i < len(a) && j < len(b) && a[i] == b[j]:
			i, j = i+1, j+1
		case i < len(a) && common[i][j] == common[i+1][j]:
			changes = append(changes, "- "+a[i])
			i++
		default:
			changes = append(changes, "+ "+b[j])
			j++
		}
	}
	return changes
}

// diffJSON returns the values that were removed or changed. It ignores added fields, but not added array elements.
func diffJSON(path string, before, after any) []string {
	if a, b := describe(before), describe(after); a != b {
		return []string{"- " + path + " = " + a, "+ " + path + " = " + b}
	}
	var changes []string
	switch before := before.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(before)) {
			if value, ok := after.(map[string]any)[key]; ok {
				changes = append(changes, diffJSON(path+"."+key, before[key], value)...)
			} else {
				changes = append(changes, "- "+path+"."+key+" = "+describe(before[key]))
			}
		}
	case []any:
		after := after.([]any)
		for i := range max(len(before), len(after)) {
			element := fmt.Sprintf("%s[%d]", path, i)
			switch {
			case i >= len(after):
				changes = append(changes, "- "+element+" = "+describe(before[i]))
			case i >= len(before):
				changes = append(changes, "+ "+element+" = "+describe(after[i]))
			default:
				changes = append(changes, diffJSON(element, before[i], after[i])...)
			}
		}
	}
	return changes
}

func describe(value any) string {
	switch value.(type) {
	case map[string]any:
		return "<object>"
	case []any:
		return "<array>"
	case string:
		return fmt.Sprintf("%q", value)
	case nil:
		return "null"
	default:
		return fmt.Sprint(value)
	}
}
