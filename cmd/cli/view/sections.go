package view

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// Bounds of the summary that status prints on a terminal.
const (
	minSummaryRows    = 23 // leaves a row for the prompt on a standard terminal
	maxSummaryRows    = 30
	minSummaryColumns = 40
)

// section is a part of a summary. Its heading counts all of its content. A section without a heading is omitted.
type section struct {
	heading string
	items   []summaryItem // the most important first
	unit    string        // of an item, in the singular
}

// summaryItem is usually one cause. Its text may be shortened to two rows. Its hint never is, because it contains commands.
type summaryItem struct{ text, hint string }

type screenSize struct{ rows, columns int }

// render shows every heading, and gives the remaining rows to the sections in turn.
func (z screenSize) render(sections []section, footer string, colours Style) string {
	sections = slices.DeleteFunc(sections, func(s section) bool { return s.heading == "" })
	if !slices.ContainsFunc(sections, func(s section) bool { return len(s.items) > 0 }) {
		footer = ""
	}
	shown := make([]int, len(sections))
	for grown := true; grown; {
		grown = false
		for i := range slices.Backward(sections) { // problems before deployments
			if shown[i]++; shown[i] <= len(sections[i].items) && z.rowsOf(z.draw(sections, shown, footer, Style{})) <= z.rows {
				grown = true
			} else {
				shown[i]--
			}
		}
	}
	return z.draw(sections, shown, footer, colours)
}

func (z screenSize) draw(sections []section, shown []int, footer string, colours Style) string {
	var b strings.Builder
	for i, s := range sections {
		for line := range strings.Lines(s.heading) {
			fmt.Fprintln(&b, colours.paint(bold, OneLine(line)))
		}
		for _, item := range s.items[:shown[i]] {
			fmt.Fprintln(&b, fit("  "+OneLine(item.text), 2*z.columns))
			if item.hint != "" {
				fmt.Fprintln(&b, "    "+OneLine(item.hint))
			}
		}
		if more := len(s.items) - shown[i]; more > 0 {
			fmt.Fprintln(&b, "  and "+countOf(more, "more "+s.unit))
		}
	}
	if footer != "" {
		fmt.Fprintln(&b, footer)
	}
	return b.String()
}

// rowsOf counts the rows that text takes after the terminal has wrapped it.
func (z screenSize) rowsOf(text string) (rows int) {
	for line := range strings.Lines(text) {
		rows += 1 + (utf8.RuneCountInString(strings.TrimSuffix(line, "\n"))-1)/z.columns
	}
	return rows
}
