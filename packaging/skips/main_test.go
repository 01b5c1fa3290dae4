package main

import (
	"io"
	"os"
	"os/exec"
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
	skips, defers, runs := stage("no tool"), stage("heavy test: make test-race"), stage("")
	const test = "command-line-arguments TestA/sub"
	for name, c := range map[string]struct {
		allowed string
		stages  []string
		partial bool
		problem string
	}{
		"unlisted":              {"", []string{skips}, false, test + " ran in no stage (a_test.go:3: no tool)"},
		"ran in another stage":  {"", []string{skips, runs, skips}, false, ""},
		"listed":                {"# comment\n\n" + test + " optional", []string{skips}, false, ""},
		"no reason":             {test, []string{skips}, false, "needs a package, a test and a reason"},
		"deleted test":          {"a TestGone why", []string{runs}, false, "a TestGone has no result"},
		"left to a stage":       {"", []string{defers}, false, test + " ran in no stage"},
		"its stage was omitted": {"a TestHeavy/sub why", []string{defers}, true, ""},
		"no tool, partial run":  {"", []string{skips}, true, test + " ran in no stage"},
	} {
		if err := run(io.Discard, c.allowed, c.stages, c.partial); c.problem != "" {
			testenv.WantError(t, err, nil, c.problem)
		} else if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
