package view

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode/utf8"
)

// Bounds of a table's explanations on a terminal.
const (
	maxExplanationColumns = 40 // a longer one goes below its row
	wrapColumns           = 80
)

// Table aligns tab-separated cells as columns. On a terminal, a long problem or reason is wrapped below its row.
func (s Style) Table(header string, fill func(row func(cells ...any))) string {
	names := strings.Split(header, "\t")
	explanation := slices.IndexFunc(names, func(name string) bool { return name == "PROBLEM" || name == "REASON" })
	var table, out strings.Builder
	columns := tabwriter.NewWriter(&table, 0, 4, 2, ' ', 0)
	for i, name := range names {
		if name != "" {
			names[i] = s.paint(bold, name)
		}
	}
	fmt.Fprintln(columns, strings.Join(names, "\t"))
	below := []string{""} // for each line, starting with the header
	fill(func(cells ...any) {
		texts, moved := make([]string, len(cells)), ""
		for i, cell := range cells {
			if s.Terminal && i == explanation {
				if text := OneLine(fmt.Sprint(cell)); utf8.RuneCountInString(text) > maxExplanationColumns {
					cell, moved = "see below", wrapIndented(text)
				}
			}
			texts[i] = s.value(cell)
		}
		below = append(below, moved)
		fmt.Fprintln(columns, strings.Join(texts, "\t"))
	})
	_ = columns.Flush() // a strings.Builder does not fail
	for line := range strings.Lines(table.String()) {
		out.WriteString(line)
		if len(below) > 0 {
			out.WriteString(below[0])
			below = below[1:]
		}
	}
	return out.String()
}

// wrapIndented breaks text between words into indented lines.
func wrapIndented(text string) string {
	var b strings.Builder
	used := wrapColumns
	for word := range strings.FieldsSeq(text) {
		width := 1 + utf8.RuneCountInString(word)
		if used+width > wrapColumns {
			b.WriteString("\n ")
			used = 1
		}
		b.WriteString(" " + word)
		used += width
	}
	return strings.TrimPrefix(b.String(), "\n") + "\n"
}

// AppsText names apps if they fit into a table's cell, and otherwise counts them.
func AppsText(names []string) string {
	if text := strings.Join(names, " "); len(text) <= maxExplanationColumns {
		return text
	}
	return countOf(len(names), "app")
}
