package agent

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/starlingdeploy/starling"
	"github.com/starlingdeploy/starling/agent/proc"
)

// runPart is what an app runs with a keeper of its own: as a rule all of a release, else one of its processes, or a copy of one.
type runPart struct {
	name    string // see starling.Part; empty: all of the release
	process string // as name, whichever copy
	goal    *starling.Goal
	env     proc.Env
	main    bool // hooks and commands that run once have its environment
	serves  bool // it is meant to be reached
}

// partsOf returns what goal's release consists of, each part with its own environment and a goal as if it were the whole. With an error, as
// of a variable that is not set, come all parts nevertheless.
func (o *operator) partsOf(goal *starling.Goal, secrets map[string]string) ([]runPart, error) {
	var ports appPorts
	var err error
	if d := &goal.Deploy; d.Supervised() || d.Port != 0 || len(d.Ports) > 0 { // ports are for those that Starling runs
		ports, err = o.ports.assign(goal.App, d)
	}
	out, missing := o.partsWith(goal, o.baseOf(goal, secrets), ports)
	return out, cmp.Or(err, missing)
}

// baseOf returns the variables that all parts of a release have of the machine, and its secrets.
func (o *operator) baseOf(goal *starling.Goal, secrets map[string]string) map[string]string {
	base := maps.Clone(o.env)
	if base == nil {
		base = map[string]string{}
	}
	if user := o.userOf(&goal.Deploy); user != "" && base["HOME"] == "" {
		base["HOME"] = cmp.Or(proc.HomeOf(user), o.dir.data())
	}
	maps.Copy(base, secrets)
	return base
}

// partsWith is partsOf for a base of variables and ports that are known.
func (o *operator) partsWith(goal *starling.Goal, base map[string]string, ports appPorts) (out []runPart, first error) {
	for _, p := range goal.Deploy.Parts() {
		own := *goal
		own.Deploy = p.Deploy
		own.Deploy.DollarEscapes = goal.Deploy.ExpandsArguments() // a part's spec does not show that it is one of several
		env, err := environmentOf(ofProcess(base, &p), o.node(), &own, o.dir, ports.of(&p))
		if err != nil && first == nil {
			first = ofPart(p.Name(), err)
		}
		out = append(out, runPart{name: p.Name(), process: p.Process, goal: &own, env: env, serves: p.Serves(), main: p.Process == starling.MainProcess && p.Copy == 1})
	}
	if !slices.ContainsFunc(out, func(p runPart) bool { return p.main }) {
		out[0].main = true
	}
	return out, first
}

// ofProcess adds to a base of variables what tells processes of a release apart.
func ofProcess(base map[string]string, p *starling.Part) map[string]string {
	if p.Process == "" {
		return base
	}
	out := maps.Clone(base)
	if out == nil {
		out = map[string]string{}
	}
	out["STARLING_PROCESS"], out["STARLING_COPY"] = p.Process, strconv.Itoa(p.Copy)
	return out
}

// ports lists those at which a part is told to listen.
func (p *runPart) ports() []uint16 { return proc.PortsOf(p.env.List()) }

// mainOf returns the part in whose environment hooks run.
func mainOf(parts []runPart) *runPart {
	return &parts[slices.IndexFunc(parts, func(p runPart) bool { return p.main })]
}

// partError says which part of a release something is about.
type partError struct {
	part string
	err  error
}

func ofPart(name string, err error) error {
	if err == nil {
		return nil
	}
	return &partError{name, err}
}

func (e *partError) Error() string { return partText(e.part, e.err.Error()) }

func (e *partError) Unwrap() error { return e.err }

// partText names a part in what is said of it, unless it is the whole.
func partText(name, text string) string {
	if name == "" || text == "" {
		return text
	}
	return "process " + name + ": " + text
}
