package starling_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A rule without a description would not be phony either, so a folder of its name would keep it from running.
func TestMakeHelpListsEveryTarget(t *testing.T) {
	included, err := filepath.Glob("*/rules.mk")
	if err != nil {
		t.Fatal(err)
	}
	help, err := exec.Command("make", "help-all").Output()
	if err != nil {
		t.Fatalf("make help-all: %v", err)
	}
	for _, name := range append(included, "Makefile") {
		makefile, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		rules := regexp.MustCompile(`(?m)^(\w[\w ./-]*):(?:[^=]|$)`).FindAllStringSubmatch(string(makefile), -1)
		if name == "Makefile" && (len(rules) == 0 || rules[0][1] != "build") {
			t.Error("build must be the first target, so that plain make builds")
		}
		for _, rule := range rules {
			for target := range strings.FieldsSeq(rule[1]) {
				if !regexp.MustCompile(`(?m)^  ` + regexp.QuoteMeta(target) + ` +\S`).Match(help) {
					t.Errorf("make help-all lacks %s of %s: end its rule with \"## description\"", target, name)
				}
			}
		}
	}
}

// These are also names of folders.
func TestMakeRunsTargetsThatAreNamedLikeFolders(t *testing.T) {
	for _, target := range []string{"bench", "tools", "web"} {
		if out, err := exec.Command("make", "--dry-run", target).CombinedOutput(); err != nil || !strings.Contains(string(out), "tools/need.sh") {
			t.Errorf("make %s: %v: %s", target, err, out)
		}
	}
}
