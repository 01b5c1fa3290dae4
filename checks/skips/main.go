// Command skips fails if a test was skipped in every stage of a CI run, unless allowed.txt lists it with a reason.
// A test that one tier leaves to another therefore needs no entry, but must really run there.
//
// Its arguments are files with the events of `go test -json`. With -partial, the run has only some of the stages, and
// a test may also be left to the make target that ends its message.
package main

import (
	_ "embed"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

//go:embed allowed.txt
var allowedList string

const module = "github.com/starlingdeploy/starling/"

var namesTargetRE = regexp.MustCompile("make [a-z-]+`?$")

// outcome is the result of a test. Of several runs, the highest counts.
type outcome int

const (
	skipped outcome = iota + 1
	passed
	failed
)

// results holds each test's outcome and last message, by its package and name.
type results struct {
	outcomes map[string]outcome
	messages map[string]string
}

func main() {
	partial := flag.Bool("partial", false, "the run has only some of the stages")
	flag.Parse()
	if err := run(os.Stdout, allowedList, *partial, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(out io.Writer, allowed string, partial bool, files []string) error {
	r := results{map[string]outcome{}, map[string]string{}}
	for _, name := range files {
		if err := r.read(name); err != nil {
			return fmt.Errorf("read %s: %w", name, err)
		}
	}
	count := map[outcome]int{}
	for _, o := range r.outcomes {
		count[o]++
	}
	_, err := fmt.Fprintf(out, "%d passed, %d failed, %d skipped\n", count[passed], count[failed], count[skipped])
	return errors.Join(err, r.check(allowed, partial))
}

func (r results) read(name string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	byAction := map[string]outcome{"skip": skipped, "pass": passed, "fail": failed}
	for events := json.NewDecoder(f); events.More(); {
		var e struct{ Action, Package, Test, Output string }
		if err := events.Decode(&e); err != nil {
			return err
		}
		if e.Test == "" {
			continue
		}
		test, text := strings.TrimPrefix(e.Package, module)+" "+e.Test, strings.TrimSpace(e.Output)
		if o, ended := byAction[e.Action]; ended {
			r.outcomes[test] = max(r.outcomes[test], o)
		} else if strings.Contains(text, ".go:") {
			r.messages[test] = text
		}
	}
	return nil
}

// check reports unlisted skips, and entries without a test. A listed test may pass, because hosts differ.
func (r results) check(allowed string, partial bool) error {
	var problems []error
	listed := map[string]bool{}
	for line := range strings.Lines(allowed) {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(line, "#") {
			continue
		}
		if len(fields) < 3 {
			return fmt.Errorf("checks/skips/allowed.txt: %q needs a package, a test and a reason", line)
		}
		test := fields[0] + " " + fields[1]
		if listed[test] = true; r.outcomes[test] == 0 && !partial {
			problems = append(problems, fmt.Errorf("%s has no result: remove it from checks/skips/allowed.txt", test))
		}
	}
	for _, test := range slices.Sorted(maps.Keys(r.outcomes)) {
		deferred := partial && namesTargetRE.MatchString(r.messages[test])
		if r.outcomes[test] == skipped && !listed[test] && !deferred {
			problems = append(problems, fmt.Errorf("%s ran in no stage (%s): provide what it needs, or list it in checks/skips/allowed.txt", test, r.messages[test]))
		}
	}
	return errors.Join(problems...)
}
