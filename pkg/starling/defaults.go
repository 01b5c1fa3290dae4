package starling

import (
	"cmp"
	"fmt"
	"slices"
)

// Defaults names the release whose default behaviour an app follows. Servers record it when the app is created or
// the cluster is upgraded, so that an upgrade changes no app. docs/upgrade.md lists the differences.
type Defaults int

// The versions of defaults.
const (
	Defaults1 Defaults = 1 + iota // of 0.1.0: the previous release always stops first
	Defaults2                     // of 0.2.0: releases overlap whatever their check, and memory_mb may be per process
	Defaults3                     // of 0.3.0: releases overlap with an HTTP check
	Defaults4                     // the proxy sends no client to a process that fails its check
	Defaults5                     // applies only if the app file asks for it
)

// LatestDefaults is the highest version, which `starling init` writes.
const LatestDefaults = Defaults5

// Describe returns the version number with a short explanation.
func (d Defaults) Describe() string {
	return fmt.Sprintf("%d (%s)", int(d), map[Defaults]string{
		Defaults1: "as in release 0.1.0", Defaults2: "as in release 0.2.0", Defaults3: "as in release 0.3.0", Defaults4: "those of new apps",
		Defaults5: "as in release 0.5.0",
	}[d])
}

// EffectiveDefaults returns the app file's setting, or else what servers have recorded.
// Without a record the spec was last handled by 0.3.0.
func (d *DeploySpec) EffectiveDefaults() Defaults {
	return cmp.Or(d.Defaults, d.RecordedDefaults, Defaults3)
}

// OverlapsByDefault reports whether the spec switches as in 0.2.0: any process starts beside the previous release, and the
// link "current" moves before it does.
func (d *DeploySpec) OverlapsByDefault() bool {
	return OverlapsWithAnyCheck.AppliesTo(d) && hasNoSwitch(d)
}

// KeepsPlainSockets reports whether the program binds its ports as in 0.1.0: Starling neither filters its
// system calls nor sets SO_REUSEPORT for it.
func (d *DeploySpec) KeepsPlainSockets() bool {
	return !SharesPort.AppliesTo(d) && hasNoSwitch(d) && !d.ListenFDs
}

func (d *DeploySpec) validateDefaults() error {
	if d.Defaults < 0 || d.Defaults > LatestDefaults {
		return Invalidf("deploy.defaults", "%d is not between %d and %d", d.Defaults, Defaults1, LatestDefaults)
	}
	return nil
}

// UsesLevel6Settings reports whether the spec has a setting that 0.3.0 and earlier would ignore.
func (d *DeploySpec) UsesLevel6Settings() bool {
	if d.Defaults != 0 || d.Proxy.usesLevel6Settings() || d.Container.usesLevel6Settings() {
		return true
	}
	return len(d.Processes) > 0 && slices.ContainsFunc(d.Parts(), func(p Part) bool { return p.Deploy.Proxy.usesLevel6Settings() })
}

// needsLevel6Settings is the guard command for UsesLevel6Settings; see needsNewAgent.
const needsLevel6Settings = "this machine's agent, or a server of its region, is too old for defaults, a proxy's trusted, buffer_requests and access_log, or a container's port, volumes and shm_mb: upgrade it, and deploy again"

// UsesLevel7Settings reports whether the spec has a setting that servers of release 0.4.0 and earlier refuse.
// It needs no guard in goals: agents of 0.4.0 run such an app with Defaults4.
func (d *DeploySpec) UsesLevel7Settings() bool { return d.Defaults >= Defaults5 }
