package e2e

import (
	"os"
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

// readManualOf finds a section of a file in docs. Every command line in it must have been executed when the
// test ends, so that the text cannot promise what does not work.
func readManualOf(t *testing.T, file, section string) *manual {
	t.Helper()
	b, err := os.ReadFile("../docs/" + file)
	if err != nil {
		t.Fatal(err)
	}
	_, text, ok := strings.Cut(string(b), "\n## "+section+"\n")
	if !ok {
		t.Fatalf("docs/%s has no section %q", file, section)
	}
	text, _, _ = strings.Cut(text, "\n## ")
	m := &manual{t: t, file: file, section: section, commands: map[string]bool{}}
	for line := range strings.Lines(text) {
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
