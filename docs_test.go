package starling_test

import (
	"os"
	"os/exec"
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
	references := []string{"packaging/monitoring/METRICS.md", "CHANGELOG.md", "server/audit/AUDIT.md"}
	references = slices.Concat(references, designNotes(t), folderGuides(t))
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

// designNotes lists the pages beside the code that explain decisions.
func designNotes(t *testing.T) []string {
	t.Helper()
	notes := []string{"agent/driver/native/SWITCHING.md", "agent/proxy/PROTOCOL.md", "internal/rollout/traffic/README.md"}
	for _, pattern := range []string{"*/DESIGN.md", "*/*/DESIGN.md", "*/*/*/DESIGN.md"} {
		found, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		notes = append(notes, found...)
	}
	// bin can hold other projects' files.
	return slices.DeleteFunc(notes, func(note string) bool { return strings.HasPrefix(note, "bin/") })
}

// guideOf returns the page that describes a package, which is the nearest README above it, and the package's name there.
func guideOf(pkg string) (guide, name string) {
	for dir := filepath.Dir(pkg); dir != "."; dir = filepath.Dir(dir) {
		if _, err := os.Stat(dir + "/README.md"); err == nil {
			return dir + "/README.md", strings.TrimPrefix(pkg, dir+"/")
		}
	}
	return "ARCHITECTURE.md", pkg
}

func folderGuides(t *testing.T) (guides []string) {
	t.Helper()
	for _, p := range list(t) {
		pkg, _, _ := place(p.ImportPath)
		if guide, _ := guideOf(pkg); !slices.Contains(guides, guide) {
			guides = append(guides, guide)
		}
	}
	return guides
}

func TestEveryPackageIsDescribedBesideIt(t *testing.T) {
	for _, p := range list(t) {
		pkg, _, _ := place(p.ImportPath)
		guide, name := guideOf(pkg)
		text, err := os.ReadFile(guide)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(text), "`"+name+"`") && !strings.Contains(string(text), "["+name+"]") && pkg != "." {
			t.Errorf("%s does not describe %s", guide, name)
		}
	}
}

func TestDesignNotesAreLinkedAndNameRealFiles(t *testing.T) {
	linked := map[string]bool{}
	for _, guide := range folderGuides(t) {
		text, err := os.ReadFile(guide)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`\]\(([^)#]+)`).FindAllSubmatch(text, -1) {
			linked[filepath.Join(filepath.Dir(guide), string(m[1]))] = true
		}
	}
	source := regexp.MustCompile("`([a-z]+/[a-z_/]+\\.go)`")
	for _, note := range designNotes(t) {
		if !linked[note] {
			t.Errorf("neither ARCHITECTURE.md nor a folder's README links to %s", note)
		}
		text, err := os.ReadFile(note)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range source.FindAllStringSubmatch(string(text), -1) {
			if _, err := os.Stat(m[1]); err != nil {
				t.Errorf("%s: %v", note, err)
			}
		}
	}
}

func TestManualNamesNoCommitsTestsOrLevels(t *testing.T) {
	pages, err := filepath.Glob("docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	internal := `\bTest[A-Z]\w+|_test\.go|\bcommit [0-9a-f]{8}\b|` + released.Previous(t).Commit
	for _, page := range append(pages, "docs/ui/README.md", "README.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		pattern := internal
		if page != "docs/upgrade.md" {
			pattern += `|\blevel \d|compatibility level| 0\.\d+\.\d+[ ,]`
		}
		if found := regexp.MustCompile(pattern).FindAll(text, -1); found != nil {
			t.Errorf("%s names %q", page, found)
		}
	}
}

func TestTroubleshootingQuotesRealMessages(t *testing.T) {
	page, err := os.ReadFile("docs/troubleshooting.md")
	if err != nil {
		t.Fatal(err)
	}
	messages := regexp.MustCompile("(?m)^### `(.*)`$").FindAllSubmatch(page, -1)
	if len(messages) == 0 {
		t.Error("the page quotes no message")
	}
	for _, m := range messages {
		pattern := `"[^"]*` + strings.ReplaceAll(regexp.QuoteMeta(string(m[1])), "…", "%.")
		grep := exec.CommandContext(t.Context(), "grep", "-rqE", "--include=*.go", "--exclude=*_test.go", pattern, "agent", "worker", "cmd", "internal", "pkg", "server")
		if err := grep.Run(); err != nil {
			t.Errorf("no message contains %q: %v", m[1], err)
		}
	}
}
