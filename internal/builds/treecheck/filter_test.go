package treecheck

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestFilter(t *testing.T) {
	tree := fstest.MapFS{"log/a.txt": {}, "src/log": {}, "src/CVS/Root": {}, "CVS/ann.pdf": {}}
	names := strings.Fields("log log/a.txt src/log src/CVS CVS src/.git .gitignore")
	for text, want := range map[string]string{
		"log": "log src/log", "log/": "log", "/log": "log", "./log": "log", "*/l?g": "src/log", "*.txt": "log/a.txt", "/*.txt": "",
	} {
		f, err := NewFilter([]string{text}, []string{".git", "CVS"})
		if err != nil {
			t.Fatal(err)
		}
		got := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !f.Skips(tree, name) })
		if strings.Join(got, " ") != want || (f.Unused() != nil) != (want == "") {
			t.Errorf("%s excludes %q, want %q; unused: %q", text, got, want, f.Unused())
		}
	}
	for _, text := range []string{"", ".", "/", "../a", "a//b", "**/a", "!a", "[!a]", "a*[", `a\`} {
		if _, err := NewFilter([]string{text}, nil); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestVersionControlIsLeftOutUnlessIncluded(t *testing.T) {
	tree := fstest.MapFS{"src/CVS/Root": {}, "CVS/ann.pdf": {}}
	f, err := NewFilter(nil, []string{"/.git"})
	if err != nil {
		t.Fatal(err)
	}
	kept := slices.DeleteFunc(strings.Fields(".git src/.git src/CVS CVS .gitignore"), func(name string) bool { return f.Skips(tree, name) })
	if strings.Join(kept, " ") != ".git CVS .gitignore" || f.VersionControl() != "src/.git, src/CVS" {
		t.Errorf("kept %q, and left out %s", kept, f.VersionControl())
	}
}
