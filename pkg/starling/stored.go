package starling

import (
	"cmp"
	"slices"
)

// This file interprets fields and values that earlier releases have left in stored apps and goals.

// Defaults is a number that stored apps and app files may have. Only DefaultsStopFirst has an effect.
type Defaults int

// The values of Defaults.
const (
	// DefaultsStopFirst marks an app that release 0.1.0 ran. Two of its releases have never run at once, so its data may not
	// survive that.
	DefaultsStopFirst Defaults = 1
	// DefaultsRecordedAtCreation is the lowest value that servers record when they create an app. Below it, only a machine may
	// know that 0.1.0 ran the app.
	DefaultsRecordedAtCreation Defaults = 4
	// LatestDefaults is recorded for new apps. With it, nodes of 0.7.0 behave as later ones do.
	LatestDefaults Defaults = 5
)

// EffectiveDefaults returns the app file's setting, or else what servers have recorded.
func (d *DeploySpec) EffectiveDefaults() Defaults { return cmp.Or(d.Defaults, d.RecordedDefaults) }

// RecordDefaults sets RecordedDefaults in a spec that is being applied. stored is the spec that it replaces, or nil.
// Removing the setting from a file does not change whether the app stops first.
func (d *DeploySpec) RecordDefaults(stored *DeploySpec) {
	switch removed := stored != nil && stored.Defaults != 0 && d.Defaults == 0; {
	case removed && stored.Defaults == DefaultsStopFirst:
		d.RecordedDefaults = DefaultsStopFirst
	case removed, stored == nil, stored.RecordedDefaults == DefaultsRecordedAtCreation:
		d.RecordedDefaults = LatestDefaults
	default:
		d.RecordedDefaults = stored.RecordedDefaults
	}
}

// KeepsPlainSockets reports whether the app stops first because of DefaultsStopFirst. Starling then neither filters its
// system calls nor sets SO_REUSEPORT for it.
func (d *DeploySpec) KeepsPlainSockets() bool {
	return d.EffectiveDefaults() == DefaultsStopFirst && d.Switch == "" && d.Container == nil && !d.ListenFDs
}

// HasWatchThatLevel9Refuses reports whether the spec has a watch without the HTTP proxy, which servers of 0.7.0 accept only with
// LatestDefaults.
func (d *DeploySpec) HasWatchThatLevel9Refuses() bool {
	return d.Strategy.Traffic != nil && d.EffectiveDefaults() < LatestDefaults && d.onlyWatches()
}

func (d *DeploySpec) validateDefaults() error {
	if d.Defaults < 0 || d.Defaults > LatestDefaults {
		return Invalidf("deploy.defaults", "%d is not a valid value", d.Defaults)
	}
	return nil
}

// Servers up to 0.7.0 put these guards before a goal's run and pre commands, so that an agent which would ignore a setting failed
// with this text instead. Raft logs and saved feeds hold such goals.
const (
	needsNewAgent       = "this machine's agent is too old for variables, secrets, users and processes of apps: upgrade it, and deploy again"
	needsProvenance     = "this machine's agent, or a server of its region, is too old to check the provenance that the app demands: upgrade it, and deploy again"
	needsSwitchSettings = "this machine's agent, or a server of its region, is too old for switch, stop_scope, headers and restart_after: upgrade it, and deploy again"
	needsImages         = "this machine's agent, or a server of its region, is too old for container images and architectures: upgrade it, and deploy again"
	needsLevel6Settings = "this machine's agent, or a server of its region, is too old for defaults, a proxy's trusted, buffer_requests and access_log, or a container's port, volumes and shm_mb: upgrade it, and deploy again"
)

// MayBeGuarded reports whether a stored copy of another region's goal with this spec may have a guard.
func (d *DeploySpec) MayBeGuarded() bool {
	return d.Provenance != nil || d.UsesSwitchSettings() || d.UsesImageSettings() || d.usesLevel6Settings()
}

// Understood returns a machine's goal without its baseline and its guards. A guard stays if the goal lacks the setting that it
// guards, because an older program has then dropped that setting.
func (g Goal) Understood() Goal {
	g.Baseline = nil
	for _, argv := range []*[]string{&g.Deploy.Hooks.Pre, &g.Deploy.Run} {
		if len(*argv) > 0 && (*argv)[0] == needsLevel6Settings && g.Deploy.usesLevel6Settings() {
			*argv = (*argv)[1:]
		}
		if len(*argv) > 0 && (*argv)[0] == needsImages && g.Deploy.UsesImageSettings() {
			*argv = (*argv)[1:]
		}
		if len(*argv) > 0 && (*argv)[0] == needsSwitchSettings && g.Deploy.UsesSwitchSettings() {
			*argv = (*argv)[1:]
		}
		if len(*argv) > 0 && ((*argv)[0] == needsNewAgent || (*argv)[0] == needsProvenance && g.Deploy.Provenance != nil) {
			*argv = (*argv)[1:]
		}
	}
	return g
}

func (d *DeploySpec) usesLevel6Settings() bool {
	if d.Defaults != 0 || d.Proxy.usesLevel6Settings() || d.Container.usesLevel6Settings() {
		return true
	}
	return len(d.Processes) > 0 && slices.ContainsFunc(d.Parts(), func(p Part) bool { return p.Deploy.Proxy.usesLevel6Settings() })
}

func (c *Container) usesLevel6Settings() bool {
	return c != nil && (c.Port != 0 || len(c.Ports) > 0 || len(c.Volumes) > 0 || c.ShareVolumes || c.ShmMB != 0)
}

func (p *Proxy) usesLevel6Settings() bool {
	return p != nil && *p != Proxy{Protocol: p.Protocol, ProxyProtocol: p.ProxyProtocol}
}
