// Package namelist shortens lists of names for messages.
package namelist

import (
	"fmt"
	"strings"
)

// First joins at most limit names, and counts the others.
func First(names []string, limit int) string { return Of(names[:min(len(names), limit)], len(names)) }

// Of joins some of total names, and counts the others. It is empty without names.
func Of(names []string, total int) string {
	if more := total - len(names); more > 0 && len(names) > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), more)
	}
	return strings.Join(names, ", ")
}
