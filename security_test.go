package starling

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const securityClaims = "docs/contributing/security-tests.md"

func TestSecurityPageMakesOnlyTestedClaims(t *testing.T) {
	page, err := os.ReadFile("docs/security.md")
	if err != nil {
		t.Fatal(err)
	}
	claims, err := os.ReadFile(securityClaims)
	if err != nil {
		t.Fatal(err)
	}
	rows, begun := strings.ReplaceAll(string(claims), "](../", "]("), false
	for i, line := range strings.Split(string(page), "\n") {
		heading := strings.HasPrefix(line, "## ")
		if begun = begun || heading; !begun || heading || line == "" {
			continue
		}
		if !strings.Contains(rows, "\n| "+strings.TrimLeft(line, "- ")+" | `") {
			t.Errorf("docs/security.md:%d: %s has no row with this statement", i+1, securityClaims)
		}
	}
	if !begun {
		t.Error("docs/security.md has no sections")
	}
}

func TestEachSentenceOnSecurityNamesItsTest(t *testing.T) {
	page, err := os.ReadFile(securityClaims)
	if err != nil {
		t.Fatal(err)
	}
	row := regexp.MustCompile("^\\| ([^|]+) \\|((?: `(?:[a-z0-9/]+\\.)?(?:Test|Fuzz)\\w+`)+) \\|$")
	frame := regexp.MustCompile(`^(|## .*|\|---\|---\||\| \| test \||\| parser \| fuzz target \|)$`)
	sources, begun := map[string]string{}, false
	for i, line := range strings.Split(string(page), "\n") {
		if begun = begun || strings.HasPrefix(line, "## "); !begun || frame.MatchString(line) {
			continue
		}
		cells := row.FindStringSubmatch(line)
		if cells == nil {
			t.Errorf("%s:%d: want a row with a claim and its tests", securityClaims, i+1)
			continue
		}
		for test := range strings.FieldsSeq(strings.ReplaceAll(cells[2], "`", "")) {
			dir, name := filepath.Split(strings.Replace(test, ".", "/", 1))
			if sources[dir] == "" {
				sources[dir] = testsIn(t, dir)
			}
			if !strings.Contains(sources[dir], "\nfunc "+name+"(") {
				t.Errorf("%s:%d: there is no %s", securityClaims, i+1, test)
			}
		}
	}
	if len(sources) == 0 {
		t.Error("it names no test")
	}
}

// testsIn returns the text of a package's tests.
func testsIn(t *testing.T, dir string) string {
	t.Helper()
	files, err := filepath.Glob(dir + "*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(text)
	}
	return all.String()
}
