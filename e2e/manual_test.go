package e2e

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// manual is one section of a document, whose commands a test executes.
type manual struct {
	t        *testing.T
	file     string
	section  string
	commands map[string]bool // false: not executed yet
}

// readManual finds a section of docs/operate.md.
func readManual(t *testing.T, section string) *manual {
	t.Helper()
	return readManualOf(t, "operate.md", section)
}

// sectionOf returns the text below a heading of a file in docs, with its subsections.
// The section "" is the text before the first heading below the title.
func sectionOf(t *testing.T, file, section string) string {
	t.Helper()
	text, deepest := textOf(t, "../docs/"+file), ""
	if section != "" {
		found := regexp.MustCompile(`(?m)^(##+) `+regexp.QuoteMeta(section)+`$`).FindAllStringSubmatchIndex(text, -1)
		if len(found) != 1 {
			t.Fatalf("docs/%s has %d sections %q", file, len(found), section)
		}
		text, deepest = text[found[0][1]:], strconv.Itoa(found[0][3]-found[0][2])
	}
	return regexp.MustCompile(`(?m)^#{2,`+deepest+`} `).Split(text, 2)[0]
}

// blockOf returns a section's first code block in a language.
func blockOf(t *testing.T, file, section, language string) string {
	t.Helper()
	_, rest, ok := strings.Cut(sectionOf(t, file, section), "```"+language+"\n")
	if !ok {
		t.Fatalf("docs/%s, %q, has no %s block", file, section, language)
	}
	block, _, _ := strings.Cut(rest, "```")
	return block
}

// readManualOf finds a section of a file in docs. Every command line in it must have been executed when the
// test ends, so that the text cannot promise what does not work.
func readManualOf(t *testing.T, file, section string) *manual {
	t.Helper()
	m := &manual{t: t, file: file, section: section, commands: map[string]bool{}}
	for line := range strings.Lines(sectionOf(t, file, section)) {
		if command := strings.TrimSpace(line); strings.HasPrefix(line, "    ") && strings.HasPrefix(command, "starling ") {
			m.commands[command] = false
		}
	}
	t.Cleanup(func() {
		for command, executed := range m.commands {
			if !executed && !t.Failed() {
				t.Errorf("docs/%s, %q: nobody has tried %q", file, section, command)
			}
		}
	})
	return m
}

// run executes a command of the section, as it stands there but for the names that with
// replaces, and returns what it prints.
func (m *manual) run(command string, with ...string) string {
	m.t.Helper()
	out, errs, code := m.try(command, with...)
	if code != 0 {
		m.t.Fatalf("%s: exit %d: %s", command, code, errs)
	}
	return out
}

func (m *manual) try(command string, with ...string) (out, errs string, code int) {
	m.t.Helper()
	if _, ok := m.commands[command]; !ok {
		m.t.Fatalf("docs/%s, %q, does not say %q", m.file, m.section, command)
	}
	m.commands[command] = true
	return cli(m.t, strings.Fields(strings.NewReplacer(with...).Replace(command))[1:]...)
}
