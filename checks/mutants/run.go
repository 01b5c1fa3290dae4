package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/checks/mutants/probe"
)

// Limits are in processor time where they can be, so that results do not depend on the host's load.
const (
	cpuPerTest   = 2 * time.Second // costlier tests are not used
	cpuPerMutant = time.Second     // of one package's tests, the cheapest are used until their sum exceeds this
	timeout      = 30 * time.Second
	memoryKiB    = 3 << 20 // a mutant may allocate without end
)

// suite is the instrumented test program of one package.
type suite struct {
	dir, program string
	short        bool
}

type test struct {
	name string
	cpu  time.Duration // without the program's start, which a batch of tests pays once
}

// try runs the tests of the package in dir against the mutants that are not found yet.
func try(dir, overlay string, short bool, mutants []*mutant) error {
	s := suite{dir, filepath.Join(filepath.Dir(overlay), "mutated.test"), short}
	if _, err := output("go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", overlay, "-o", s.program, dir); err != nil {
		return err
	}
	reaching, err := s.trace()
	if err != nil {
		return err
	}
	return inParallel(mutants, func(m *mutant) (err error) {
		if !m.found {
			m.reached = m.reached || len(reaching[m.id]) > 0
			m.found, err = s.finds(m.id, reaching[m.id])
		}
		return err
	})
}

// trace runs each test alone and without a mutant. It returns the tests in which each mutant would change a value.
func (s suite) trace() (map[int][]test, error) {
	list, startup, err := s.run(cpuPerTest, "", "-test.list", "^(Test|Fuzz|Example)")
	if err != nil {
		return nil, fmt.Errorf("list the tests of %s: %w\n%s", s.dir, err, list)
	}
	var mu sync.Mutex
	reaching := map[int][]test{}
	return reaching, inParallel(strings.Fields(list), func(name string) error {
		file := s.program + "." + name
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			return err
		}
		out, cpu, err := s.run(cpuPerTest, probe.TraceVariable+"="+file, "-test.run", "^"+name+"$")
		if err != nil {
			fmt.Fprintf(os.Stderr, "%s of %s is not used: it is too costly, or fails without a mutant\n%.300s", name, filepath.Base(s.dir), out)
			return os.Remove(file)
		}
		ids, err := os.ReadFile(file)
		mu.Lock()
		defer mu.Unlock()
		for text := range strings.FieldsSeq(string(ids)) {
			id, parseErr := strconv.Atoi(text)
			reaching[id], err = append(reaching[id], test{name, max(cpu-startup, time.Millisecond)}), errors.Join(err, parseErr)
		}
		return errors.Join(err, os.Remove(file))
	})
}

// finds reports whether one of the tests fails or hangs with the mutant. It runs the cheapest first, in growing batches.
func (s suite) finds(id int, tests []test) (bool, error) {
	slices.SortFunc(tests, func(a, b test) int { return cmp.Compare(a.cpu, b.cpu) })
	var spent time.Duration
	for size := 2; len(tests) > 0 && spent < cpuPerMutant; size *= 3 {
		var names []string
		for ; len(tests) > 0 && len(names) < size && spent < cpuPerMutant; tests = tests[1:] {
			names, spent = append(names, tests[0].name), spent+tests[0].cpu
		}
		_, _, err := s.run(2*time.Second+2*spent, fmt.Sprint(probe.ActiveVariable, "=", id), "-test.failfast", "-test.run", "^("+strings.Join(names, "|")+")$")
		if _, failed := errors.AsType[*exec.ExitError](err); failed {
			return true, nil
		} else if err != nil {
			return false, err
		}
	}
	return false, nil
}

// run confines the tests, because a mutant may remove any guard: they write only to temporary directories,
// have no network, and leave no process.
func (s suite) run(cpuLimit time.Duration, variable string, args ...string) (out string, cpu time.Duration, err error) {
	temp, err := os.MkdirTemp("", "mutant")
	if err != nil {
		return "", 0, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	work := filepath.Dir(s.program)
	cmd := exec.CommandContext(ctx, "bwrap", append([]string{
		"--ro-bind", "/", "/", "--dev", "/dev", "--proc", "/proc", "--bind", temp, temp, "--bind", work, work,
		"--unshare-pid", "--as-pid-1", "--unshare-net", "--die-with-parent",
		"sh", "-c", fmt.Sprintf(`ulimit -d %d && ulimit -t %d && "$@"; exit`, memoryKiB, cpuLimit/time.Second), "sh", s.program, fmt.Sprint("-test.short=", s.short),
	}, args...)...)
	cmd.Dir, cmd.WaitDelay = s.dir, time.Second
	cmd.Env = append(os.Environ(), "TMPDIR="+temp, "STARLING_TEST_TIER=default", "RAPID_NOFAILFILE=true", "RAPID_SHRINKTIME=0s", variable)
	text, err := cmd.CombinedOutput()
	if cmd.ProcessState != nil {
		cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	return string(text), cpu, errors.Join(err, os.RemoveAll(temp))
}

func inParallel[T any](items []T, f func(T) error) error {
	var g errgroup.Group
	g.SetLimit(runtime.GOMAXPROCS(0))
	for _, item := range items {
		g.Go(func() error { return f(item) })
	}
	return g.Wait()
}

func output(name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w", cmd, err)
	}
	return string(out), nil
}
