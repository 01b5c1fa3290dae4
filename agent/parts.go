package agent

import (
	"cmp"
	"maps"
	"strconv"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// partsOf returns the parts of a goal's release. Each has its own environment, and a goal that describes it as if it
// were the whole release. All parts are returned even with an error, such as an unset variable.
func (o *appOps) partsOf(goal *starling.Goal, secrets map[string]string) ([]driver.Part, error) {
	var ports appPorts
	var err error
	if d := &goal.Deploy; d.Supervised() || d.Port != 0 || len(d.Ports) > 0 { // a release that Starling does not run gets ports only on request
		ports, err = o.ports.assign(goal.App, d)
	}
	out, missing := o.partsWith(goal, o.baseOf(goal, secrets), ports)
	return out, cmp.Or(err, missing)
}

// baseOf returns the variables that all parts of a release share: the machine's, and the secrets.
func (o *appOps) baseOf(goal *starling.Goal, secrets map[string]string) map[string]string {
	base := maps.Clone(o.env)
	if base == nil {
		base = map[string]string{}
	}
	if c := o.containerOf(goal); c != nil {
		delete(base, "PATH") // those are the host's
		delete(base, "HOME")
		env := c.Env()
		maps.Copy(env, base)
		maps.Copy(env, secrets)
		return env
	}
	if user := o.userOf(goal); user != "" && base["HOME"] == "" {
		base["HOME"] = cmp.Or(proc.HomeOf(user), o.dir.data())
	}
	if o.usesBinary(&goal.Deploy) {
		base[envBinary] = o.binary.path
	}
	login := o.loginOf(o.userOf(goal))
	for _, name := range []string{"USER", "LOGNAME"} {
		if _, set := base[name]; !set {
			base[name] = login
		}
	}
	maps.Copy(base, secrets)
	return base
}

// partsWith is partsOf with the base variables and ports given.
func (o *appOps) partsWith(goal *starling.Goal, base map[string]string, ports appPorts) (out []driver.Part, first error) {
	parts := goal.Deploy.Parts()
	for i, p := range parts {
		own := *goal
		own.Deploy = p.Deploy
		own.Deploy.DollarEscapes = goal.Deploy.ExpandsArguments()                              // a part's spec does not show that it is one of several
		if o.stopsFirst && own.Deploy.RecordedDefaults < starling.DefaultsRecordedAtCreation { // else it is a new app of that name
			own.Deploy.RecordedDefaults = starling.DefaultsStopFirst
		}
		node := o.node()
		envWith := func(ports map[string]int) (proc.Env, error) {
			return environmentOf(ofProcess(base, &p), node, &own, o.dir, ports)
		}
		env, err := envWith(ports.of(&p))
		if err != nil && first == nil {
			first = driver.OfPart(p.Name(), err)
		}
		out = append(out, driver.Part{Name: p.Name(), Process: p.Process, Copy: p.Copy, Goal: &own, Env: env, Ports: ports.of(&p), CopyPorts: ports.ofCopy(&p), EnvWith: envWith,
			Serves: p.Serves(), Main: i == starling.MainPart(parts)})
	}
	return out, first
}

// ofProcess returns base with the variables that identify one process of a release.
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
