package starling_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/packaging/released"
)

func TestManualLinksResolveAndEveryPageIsInTheIndex(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	pages, err := filepath.Glob("docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range pages {
		if name := filepath.Base(page); name != "README.md" && !strings.Contains(read("docs/README.md"), "("+name+")") {
			t.Errorf("the index lacks %s", page)
		}
	}
	link, heading, dropped := regexp.MustCompile(`\]\(([^:)#]*)(?:#([^)]*))?\)`), regexp.MustCompile(`(?m)^#+ (.*)$`), regexp.MustCompile(`[^\w -]`)
	contributing, err := filepath.Glob("docs/contributing/*.md")
	if err != nil {
		t.Fatal(err)
	}
	references := []string{"packaging/monitoring/METRICS.md", "packaging/compat/DIFFERENCES.md", "server/audit/AUDIT.md"}
	for _, page := range append(slices.Concat(pages, contributing, references), "docs/ui/README.md", "README.md", "ARCHITECTURE.md", "CONTRIBUTING.md") {
		for _, m := range link.FindAllStringSubmatch(read(page), -1) {
			target := page
			if m[1] != "" {
				target = filepath.Join(filepath.Dir(page), m[1])
			}
			_, err := os.Stat(target)
			found := err == nil && m[2] == ""
			if err == nil && !found {
				for _, h := range heading.FindAllStringSubmatch(read(target), -1) {
					found = found || strings.ReplaceAll(dropped.ReplaceAllString(strings.ToLower(h[1]), ""), " ", "-") == m[2]
				}
			}
			if !found {
				t.Errorf("%s: broken link %s", page, m[0])
			}
		}
	}
}

func TestManualNamesNoCommitsTestsOrLevels(t *testing.T) {
	pages, err := filepath.Glob("docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	internal := `\bTest[A-Z]\w+|_test\.go`
	for _, r := range released.All(t) {
		internal += "|" + r.Commit
	}
	for _, page := range append(pages, "docs/ui/README.md", "README.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		pattern := internal
		if page != "docs/upgrade.md" {
			pattern += `|\blevel \d|compatibility level`
		}
		if found := regexp.MustCompile(pattern).FindAll(text, -1); found != nil {
			t.Errorf("%s names %q", page, found)
		}
	}
}
