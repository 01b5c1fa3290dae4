package starling_test

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

func TestMakeHelpListsEveryTarget(t *testing.T) {
	makefile, err := os.ReadFile("Makefile")
	if err != nil {
		t.Fatal(err)
	}
	help, err := exec.Command("make", "help").Output()
	if err != nil {
		t.Fatalf("make help: %v", err)
	}
	rules := regexp.MustCompile(`(?m)^(\w[\w ./-]*):(?:[^=]|$)`).FindAllStringSubmatch(string(makefile), -1)
	if len(rules) == 0 || rules[0][1] != "build" {
		t.Error("build must be the first target, so that plain make builds")
	}
	for _, rule := range rules {
		for target := range strings.FieldsSeq(rule[1]) {
			if !regexp.MustCompile(`(?m)^  ` + regexp.QuoteMeta(target) + ` +\S`).Match(help) {
				t.Errorf("make help lacks %s: end its rule with \"## Group: description\"", target)
			}
		}
	}
}
