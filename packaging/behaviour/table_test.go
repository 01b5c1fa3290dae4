package behaviour

import (
	"regexp"
	"strings"
)

const cellSeparator = " | "

var (
	paddedHeader     = regexp.MustCompile(`^[A-Z][A-Z .'-]*  [A-Z][A-Z .'-]*$`)
	normalizedHeader = regexp.MustCompile(`^[A-Z][A-Z .'-]*\|[A-Z .'|-]+$`)
	columnName       = regexp.MustCompile(`\S+( \S+)*`)
)

// normalizeTables applies cellRules, and replaces padding, which depends on varying values, with cellSeparator.
func normalizeTables(text string) string {
	lines := strings.Split(text, "\n")
	var header string
	for i, line := range lines {
		if paddedHeader.MatchString(line) {
			header = line
			lines[i] = strings.Join(columnName.FindAllString(header, -1), cellSeparator)
		} else if cells := rowCells(header, []rune(line)); cells != nil {
			lines[i] = strings.Join(cells, cellSeparator)
		} else {
			header = ""
		}
	}
	return strings.Join(lines, "\n")
}

// rowCells returns the normalized cells of a row, or nil if it is not aligned with the header.
func rowCells(header string, row []rune) []string {
	var cells []string
	columns := columnName.FindAllStringIndex(header, -1)
	for i, column := range columns {
		end := len(row)
		if i+1 < len(columns) {
			end = columns[i+1][0]
			if end > len(row) || string(row[end-2:end]) != "  " {
				return nil
			}
		}
		cell := strings.TrimRight(string(row[column[0]:end]), " ")
		if r, ok := cellRules[header[column[0]:column[1]]]; ok {
			cell = apply(cell, r)
		}
		cells = append(cells, cell)
	}
	return cells
}

func tableHeaders(normalized []string) []string {
	var headers []string
	for _, line := range normalized {
		if normalizedHeader.MatchString(line) {
			headers = append(headers, line)
		}
	}
	return headers
}
