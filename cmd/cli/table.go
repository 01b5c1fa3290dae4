package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// Bounds of a table's explanations on a terminal.
const (
	maxExplanationColumns = 40 // a longer one goes below its row
	wrapColumns           = 80
)

// printTable prints tab-separated cells as aligned columns. On a terminal, a long problem or reason is wrapped below its row.
func printTable(w io.Writer, header string, fill func(row func(cells ...any))) error {
	column := slices.IndexFunc(strings.Split(header, "\t"), func(name string) bool { return name == "PROBLEM" || name == "REASON" })
	if column < 0 || !writesToTerminal(w) {
		return alignTable(w, paletteOf(w), header, fill)
	}
	var table, out strings.Builder
	below := []string{""} // for each line, starting with the header
	err := alignTable(&table, paletteOf(w), header, func(row func(...any)) {
		fill(func(cells ...any) {
			moved := ""
			if column < len(cells) {
				if text := oneLine(fmt.Sprint(cells[column])); utf8.RuneCountInString(text) > maxExplanationColumns {
					cells[column], moved = "see below", wrapIndented(text)
				}
			}
			below = append(below, moved)
			row(cells...)
		})
	})
	if err != nil {
		return err
	}
	for line := range strings.Lines(table.String()) {
		out.WriteString(line)
		if len(below) > 0 {
			out.WriteString(below[0])
			below = below[1:]
		}
	}
	_, err = io.WriteString(w, out.String())
	return err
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
