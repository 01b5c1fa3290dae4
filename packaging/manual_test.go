package packaging

import (
	"os"
	"strings"
	"testing"
)

// manual has the indented blocks of a document: its commands and files.
type manual struct {
	t      *testing.T
	file   string
	blocks []string
	used   map[string]bool
}

func readManual(t *testing.T, file string) *manual {
	t.Helper()
	page, err := os.ReadFile("../docs/" + file)
	if err != nil {
		t.Fatal(err)
	}
	m := &manual{t: t, file: file, used: map[string]bool{}}
	for paragraph := range strings.SplitSeq(string(page), "\n\n") {
		if strings.HasPrefix(paragraph, "    ") {
			m.blocks = append(m.blocks, strings.TrimSpace(paragraph))
		}
	}
	return m
}

// block returns the first block that has a text, as it stands but for the names that with replaces.
func (m *manual) block(text string, with ...string) string {
	m.t.Helper()
	for _, b := range m.blocks {
		if strings.Contains(b, text) {
			m.used[b] = true
			return strings.NewReplacer(with...).Replace(b)
		}
	}
	m.t.Fatalf("docs/%s does not say %q", m.file, text)
	return ""
}

// wantAllUsed keeps the document from promising what nobody has tried.
func (m *manual) wantAllUsed() {
	m.t.Helper()
	for _, b := range m.blocks {
		if !m.used[b] {
			m.t.Errorf("docs/%s: nobody has tried\n%s", m.file, b)
		}
	}
}
