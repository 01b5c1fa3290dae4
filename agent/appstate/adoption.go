package appstate

import (
	"cmp"
	"maps"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Adoptable reports whether the running release is what g asks for, so that nothing need be restarted.
func (r *Record) Adoptable(g *starling.Goal) bool {
	return r.hasFilesOf(g) && sameSettings(&r.Running.Deploy, &g.Deploy)
}

// hasFilesOf reports whether processes of the running release could go on for g, if its settings allow that.
func (r *Record) hasFilesOf(g *starling.Goal) bool {
	if !hasArtifact(r.Running, g.Artifact) || g.Deploy.Upgrade || r.unfinished() {
		return false
	}
	return g.Anew == "" || g.Anew == r.Running.Anew
}

// Unchanged says what a goal has in common with the running release.
type Unchanged struct {
	Parts []string // that both run in the same way
	// Main is set if they include the part in whose environment and process tree hooks run. The hooks then do not run again.
	Main bool
}

// unchangedIn returns nothing for a goal that is Adoptable, because activating that is meant to restart it.
func (r *Record) unchangedIn(g *starling.Goal) (u Unchanged) {
	if !r.hasFilesOf(g) || r.Adoptable(g) {
		return u
	}
	running, next := r.Running.Deploy.Parts(), g.Deploy.Parts()
	main := starling.MainPart(next)
	for i, p := range next {
		was := slices.IndexFunc(running, func(q starling.Part) bool { return samePart(p, q) })
		becomesMain := i == main && was != starling.MainPart(running)
		if was >= 0 && (!becomesMain || len(g.Deploy.Hooks.Pre) == 0) { // what that hook leaves running must end with the part
			u.Parts, u.Main = append(u.Parts, p.Name()), u.Main || i == main
		}
	}
	return u
}

// SinceAfter returns the value that Record.Since has after a switch to g.
func (r *Record) SinceAfter(g *starling.Goal) starling.Generation {
	if len(r.unchangedIn(g).Parts) == 0 {
		return starling.Generation{}
	}
	return cmp.Or(r.Since, r.Running.Generation)
}

func samePart(a, b starling.Part) bool {
	return a.Name() == b.Name() && sameRunning(&a.Deploy, &b.Deploy) && sameHealth(a.Deploy.Health, b.Deploy.Health)
}

// sameSettings reports whether the processes of one spec can stay for another.
func sameSettings(x, y *starling.DeploySpec) bool {
	return slices.EqualFunc(x.Parts(), y.Parts(), samePart)
}

// sameRunning reports whether two specs run a release in the same way.
func sameRunning(a, b *starling.DeploySpec) bool {
	signalA, graceA := a.StopOrDefault()
	signalB, graceB := b.StopOrDefault()
	return all(
		slices.Equal(a.Run, b.Run),
		a.SystemdUnit == b.SystemdUnit,
		a.Container.Equal(b.Container),
		a.User == b.User,
		a.Defaults == b.Defaults || a.KeepsPlainSockets() == b.KeepsPlainSockets(),
		a.RestartOrDefault() == b.RestartOrDefault(),
		a.LogsOrDefault() == b.LogsOrDefault(),
		a.LimitsOrNone() == b.LimitsOrNone(),

		signalA == signalB,
		graceA == graceB,
		a.Container == nil || a.StopSignal == b.StopSignal, // an image has its own default
		(a.StopScope == starling.StopMain) == (b.StopScope == starling.StopMain),

		a.Port == b.Port,
		maps.Equal(a.Ports, b.Ports),
		a.ListenAddress == b.ListenAddress,
		a.PassesSockets() == b.PassesSockets(),
		(a.Switch == starling.SwitchProxy) == (b.Switch == starling.SwitchProxy),
		a.ProxyProtocolOf("").Equal(b.ProxyProtocolOf("")),

		slices.Equal(a.Secrets, b.Secrets),
		slices.Equal(a.SecretFiles, b.SecretFiles),
		maps.Equal(a.SecretVersions, b.SecretVersions),
		maps.Equal(a.Env, b.Env),
		slices.EqualFunc(a.EnvFor, b.EnvFor, func(a, b starling.EnvFor) bool { return a.Targets == b.Targets && maps.Equal(a.Env, b.Env) }),
	)
}

func sameHealth(a, b *starling.Health) bool {
	if a == nil || b == nil {
		return a == b
	}
	return all(
		a.HTTP == b.HTTP,
		maps.Equal(a.Headers, b.Headers),
		a.TCP == b.TCP,
		slices.Equal(a.Exec, b.Exec),
		a.Interval == b.Interval,
		a.Timeout == b.Timeout,
		a.HealthyAfter == b.HealthyAfter,
		a.Deadline == b.Deadline,
		a.RestartAfter == b.RestartAfter,
	)
}

func all(conditions ...bool) bool { return !slices.Contains(conditions, false) }
