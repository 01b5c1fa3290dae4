package controlsim_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// This file says which releases work. It uses no production code.

const settingName = "LEVEL"

// bug is harmless until it is triggered. From then on, it ends every process that has it.
type bug struct {
	number    int
	uptime    time.Duration // of the process that triggers it; zero: only an action does
	survives  time.Duration // how long a process runs once it is triggered; zero: none starts
	triggered bool
}

// program is the files of a release. Several commits may give the same.
type program struct {
	number       int
	failsAtStart bool
	bugs         []*bug
}

func (p *program) artifact() starling.Digest { return artifactOf(fmt.Sprint("program ", p.number)) }

// release is a program and its settings. The zero value is unknown, or nothing.
type release struct {
	*program
	setting string
}

func (r release) String() string {
	if r.program == nil {
		return "nothing"
	}
	text := fmt.Sprintf("v%d%s", r.number, r.setting)
	if r.failsAtStart {
		text += "(fails)"
	}
	for _, b := range r.bugs {
		text += fmt.Sprintf("(bug %d)", b.number)
	}
	return text
}

// works reports whether the release keeps running while its dependency is available.
func (r release) works() bool {
	return r.program != nil && !r.failsAtStart && !slices.ContainsFunc(r.bugs, func(b *bug) bool { return b.triggered })
}

// outage is a failure of a dependency of every release.
type outage struct {
	until    time.Time
	survives time.Duration // as in bug
}

// hookFailure makes one of the app's hooks fail for some time.
type hookFailure struct {
	hook          string
	onlyRollbacks bool
	until         time.Time
}

// The hooks that an app may have. A worker runs the last two.
const (
	machinePre  = "pre-hook"
	machinePost = "post-hook"
	workerPre   = "deployment.pre"
	workerPost  = "deployment.post"
)

func (s *trial) releaseOf(artifact starling.Digest, spec *starling.DeploySpec) release {
	return release{s.programs[artifact], spec.Env[settingName]}
}

func (s *trial) inOutage() bool { return s.now.Before(s.outage.until) }

// exits reports whether a process of a release has ended by the time that it would have an uptime.
func (s *trial) exits(r release, uptime time.Duration) bool {
	ends := func(b *bug) bool { return b.triggered && uptime >= b.survives }
	return r.failsAtStart || s.inOutage() && uptime >= s.outage.survives || slices.ContainsFunc(r.bugs, ends)
}

// age triggers the bugs that show at an uptime.
func (s *trial) age(r release, uptime time.Duration) {
	for _, b := range r.bugs {
		if !b.triggered && b.uptime > 0 && uptime >= b.uptime {
			s.trigger(b)
		}
	}
}

func (s *trial) trigger(b *bug) {
	b.triggered = true
	s.logf("bug %d shows: processes survive %s", b.number, b.survives)
}

// hookFails runs a hook for a deployment, or for the revert to its release.
func (s *trial) hookFails(hook, deployment string, revert bool) bool {
	sub, f := s.byID[deployment], s.hookFailure
	back := revert || sub.kind == automaticRollback || sub.kind == manualRollback
	if f.hook != hook || !s.now.Before(f.until) || f.onlyRollbacks && !back {
		return false
	}
	s.logf("    %s fails for %s", hook, deployment)
	sub.hookFailed, s.hookFailed = true, true
	s.reached[map[bool]string{false: "failed hook", true: "failed hook in a rollback"}[back]]++
	return true
}
