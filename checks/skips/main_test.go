package main

import (
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestUnlistedSkipsFail(t *testing.T) {
	testenv.Integration(t)
	subject := testenv.WriteFile(t, "a_test.go", `package a
import ("os"; "testing")
func TestA(t *testing.T) { t.Run("sub", func(t *testing.T) { if why := os.Getenv("SKIP"); why != "" { t.Skip(why) } }) }`)
	stage := func(skip string) string {
		cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-json", subject)
		cmd.Env = append(os.Environ(), "SKIP="+skip)
		events, err := cmd.Output()
		if err != nil {
			t.Fatalf("%v: %s", err, events)
		}
		return testenv.WriteFile(t, "events.json", string(events))
	}
	skips, defers, runs := stage("no tool"), stage("slow test: make test-slow"), stage("")
	const test = "command-line-arguments TestA/sub"
	for name, c := range map[string]struct {
		allowed string
		stages  []string
		problem string
	}{
		"unlisted":             {"", []string{skips}, test + " ran in no stage (a_test.go:3: no tool)"},
		"ran in another stage": {"", []string{skips, runs, skips}, ""},
		"listed":               {"# comment\n\n" + test + " optional", []string{skips}, ""},
		"no reason":            {test, []string{skips}, "needs a package, a test and a reason"},
		"deleted test":         {"a TestGone why", []string{runs}, "a TestGone has no result"},
		"left to a stage":      {"", []string{defers}, test + " ran in no stage"},
		"partial, left to one": {"a TestOfAnotherStage why", []string{defers}, ""},
		"partial, no tool":     {"", []string{skips}, test + " ran in no stage"},
	} {
		if err := run(io.Discard, c.allowed, strings.HasPrefix(name, "partial"), c.stages); c.problem != "" {
			testenv.WantError(t, err, nil, c.problem)
		} else if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
