package starling

import (
	"cmp"
	"fmt"
	"slices"
)

// Behaviour is a rule whose use depends on an app's Defaults. Code calls AppliesTo, and never compares versions.
type Behaviour int

// The behaviours. The table below describes them.
const (
	SharesPort Behaviour = iota
	OverlapsWithAnyCheck
	LimitsMemoryPerProcess
	RefusesClientsWhileUnhealthy
	DrainsBeforeRestart
	PreservesHeaders
	StopsFirstWithDataDir
	ChecksImagePrograms
	HooksUseImageHome
	RequiresUTF8Secrets
	LeavesBrokenMachines
	ChecksFirstPage
	WatchesWithoutProxy
	RevertsAfterFirstCheck
	SkipsEmptyRegions
	NeverRepeatsHooks
	CachesCargoBuilds
	OmitsVersionControl
	KeepsBusyProcesses
	JudgesTrafficStrictly
	CutsSmallChunks
	ConvergesWhileCordoned
	RebuildsForAnyTag
	IgnoresEmptyPushes
	behaviourCount
)

// behaviours gives each behaviour its version. A change that could break an app gets a row with LatestDefaults.
var behaviours = [behaviourCount]struct {
	since   Defaults
	affects func(*DeploySpec) bool // only selects what plans mention
	change  string

	removedIn Defaults // 0: it still applies
	removal   string
}{
	SharesPort: {since: Defaults2, affects: hasNoSwitch,
		change: "the new release may start beside the previous one, on a shared port"},
	OverlapsWithAnyCheck: {since: Defaults2, affects: hasNoSwitch,
		change:    `releases overlap with any health check, and the link "current" moves before the new release starts`,
		removedIn: Defaults3, removal: `releases overlap only with an HTTP check, and the link "current" moves when the new release is healthy`},
	LimitsMemoryPerProcess: {since: Defaults2, affects: hasMemoryLimit,
		change:    "without cgroups v2, memory_mb limits each process",
		removedIn: Defaults3, removal: "without cgroups v2, memory_mb limits the sum of all processes"},
	RefusesClientsWhileUnhealthy: {since: Defaults4, affects: hasProxy,
		change: "the proxy refuses clients (HTTP 503) while every copy fails its health check"},
	DrainsBeforeRestart: {since: Defaults4, affects: hasRestartAfter,
		change: "requests in progress may finish before restart_after restarts a process"},
	PreservesHeaders: {since: Defaults4, affects: hasProxy,
		change: "the proxy forwards HTTP/1 paths and header names unchanged, instead of normalizing them"},
	StopsFirstWithDataDir: {since: Defaults4, affects: hasExclusiveData,
		change: "a container with data_dir and no HTTP check stops before the next release starts"},
	ChecksImagePrograms: {since: Defaults4, affects: hasContainer,
		change: "staging fails if the image lacks the program of a hook or health check"},
	HooksUseImageHome: {since: Defaults4, affects: hasContainer,
		change: "hooks on workers use the home directory of the image's user, instead of /home/build"},
	RequiresUTF8Secrets: {since: Defaults4, affects: hasSecrets,
		change: "a value in deploy.secrets must be valid UTF-8"},
	LeavesBrokenMachines: {since: Defaults5, affects: anyApp,
		change: "a limited number of broken machines is left behind, and catches up after repair"},
	ChecksFirstPage: {since: Defaults5, affects: needsFirstPage,
		change: "with a TCP check, a new release is not healthy while it answers GET / with a server error"},
	WatchesWithoutProxy: {since: Defaults5, affects: noApp,
		change: "traffic.watch is accepted without the HTTP proxy"},
	RevertsAfterFirstCheck: {since: Defaults5, affects: (*DeploySpec).Supervised,
		change: "a revert moves clients before healthy_after has passed, even away from a release that still serves them"},
	SkipsEmptyRegions: {since: Defaults5, affects: anyApp,
		change: "a region without a machine of the app does not hold its deployments"},
	NeverRepeatsHooks: {since: Defaults5, affects: hasWorkerHooks,
		change: "a hook whose worker is lost while it runs fails the deployment, instead of running again"},
	KeepsBusyProcesses: {since: Defaults5, affects: hasProxy,
		change: "a process whose health checks only time out keeps its clients"},
	JudgesTrafficStrictly: {since: Defaults5, affects: hasTraffic,
		change: "traffic analysis never counts probes, and also fails a release for 401 or 403, or for being unready after warm_up"},
	CachesCargoBuilds: {since: Defaults5, affects: noApp,
		change: "Cargo keeps compiled dependencies in the build cache, and target holds only final artifacts"},
	OmitsVersionControl: {since: Defaults5, affects: hasNoContainer,
		change: "artifact push --app leaves out version-control data, such as .git"},
	CutsSmallChunks: {since: Defaults5, affects: noApp,
		change: "a release of up to 32 MiB is cut into smaller chunks, so the same files get another digest"},
	ConvergesWhileCordoned: {since: Defaults5, affects: noApp,
		change: "status --check passes if all machines are cordoned, but run the wanted release"},
	RebuildsForAnyTag: {since: Defaults5, affects: noApp,
		change: "a build that read tags is repeated after any new tag, not only a version, and waits for a slow git host"},
	IgnoresEmptyPushes: {since: Defaults5, affects: noApp,
		change: "with source.paths, the push of an empty commit does not retry a release"},
}

func anyApp(*DeploySpec) bool             { return true }
func noApp(*DeploySpec) bool              { return false }
func hasNoSwitch(d *DeploySpec) bool      { return d.Switch == "" && d.Container == nil }
func hasMemoryLimit(d *DeploySpec) bool   { return d.LimitsOrNone().MemoryMB > 0 }
func hasWorkerHooks(d *DeploySpec) bool   { return d.Hooks.Once() }
func hasProxy(d *DeploySpec) bool         { return d.Switch == SwitchProxy }
func hasTraffic(d *DeploySpec) bool       { return d.Strategy.Traffic != nil }
func hasContainer(d *DeploySpec) bool     { return d.Container != nil }
func hasNoContainer(d *DeploySpec) bool   { return d.Container == nil }
func hasRestartAfter(d *DeploySpec) bool  { return d.Health != nil && d.Health.RestartAfter != 0 }
func hasExclusiveData(d *DeploySpec) bool { return d.exclusiveData() != "" }
func hasSecrets(d *DeploySpec) bool       { return len(d.Secrets) > 0 }

// AppliesTo reports whether an app's defaults include the behaviour.
func (b Behaviour) AppliesTo(d *DeploySpec) bool {
	row, version := &behaviours[b], d.EffectiveDefaults()
	return version >= row.since && (row.removedIn == 0 || version < row.removedIn)
}

// DefaultsStep lists what one version of defaults changes for an app, compared with the version before it.
type DefaultsStep struct {
	Defaults Defaults `json:"defaults"`
	Changes  []string `json:"changes,omitempty"`
}

// DefaultsAbove returns a step for each version above from, in ascending order.
func (d *DeploySpec) DefaultsAbove(from Defaults) []DefaultsStep {
	var steps []DefaultsStep
	parts := d.Parts()
	for version := max(from, Defaults1) + 1; version <= LatestDefaults; version++ {
		step := DefaultsStep{Defaults: version}
		for _, row := range behaviours {
			if !slices.ContainsFunc(parts, func(p Part) bool { return row.affects(&p.Deploy) }) {
				continue
			}
			switch version {
			case row.since:
				step.Changes = append(step.Changes, row.change)
			case row.removedIn:
				step.Changes = append(step.Changes, row.removal)
			}
		}
		steps = append(steps, step)
	}
	return steps
}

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
