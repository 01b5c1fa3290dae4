package raftfsm

import (
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// The compatibility level that a server must support for each feature. See Level.
const (
	// LevelAllowEmpty lets a deployment succeed without a machine. An older server would drop the flag, and as leader
	// revert the deployment.
	LevelAllowEmpty = 3
	// LevelOrders covers restarting, stopping, starting and deleting an app.
	LevelOrders = 3
	// LevelQuotes covers selectors with quoted values that older servers refuse.
	LevelQuotes = 3
	// LevelRan covers AppRan.
	LevelRan = 3
	// LevelRefs covers deploying a tag or branch, and recording the commit that the worker resolved it to.
	LevelRefs = 3
	// LevelStepwise covers rollbacks that follow the order of releases and keep the targets. An older server picks the
	// newest release with a different artifact.
	LevelStepwise = 3
	// LevelSurroundings covers an app's variables, secrets, ports, user, resource limits and processes, and how one release
	// replaces another.
	LevelSurroundings = 3

	// LevelAccess covers access rules, sessions, multiple approvers, provenance and the audit trail.
	LevelAccess = 4
	// LevelConditions covers SecretSet.IfExists. An older server would set the secret unconditionally.
	LevelConditions = 4
	// LevelEnvironments covers an app's environment and Submit.Carried.
	LevelEnvironments = 4
	// LevelMetrics covers metric checks of waves. An older server would drop them and continue the roll-out.
	LevelMetrics = 4
	// LevelUpkeep covers quotas, deleting an artifact, moving an app, and rotating webhook and sink secrets.
	LevelUpkeep = 4

	// LevelCordon covers cordoning a machine. An older server would drain it.
	LevelCordon = 5
	// LevelDollarEscapes covers applying an app with DeploySpec.DollarEscapes.
	LevelDollarEscapes = 5
	// LevelEphemeral covers ephemeral machines, enrolment by identity token, and MachinePrune.
	LevelEphemeral = 5
	// LevelExactWaves covers waves that the leader sizes, and waves given as machine counts.
	LevelExactWaves = 5
	// LevelHosts covers join tokens with roles.
	LevelHosts = 5
	// LevelImages covers container images, build images and architectures.
	LevelImages = 5
	// LevelLostEnrolment covers MachineRegister.Lost and MachineRemove.Remember.
	LevelLostEnrolment = 5
	// LevelPreempt covers rollbacks that start in the log entry that submits them.
	LevelPreempt = 5
	// LevelReuse covers source.paths, workers that reuse earlier builds, and the commit in a goal.
	LevelReuse = 5
	// LevelScope covers deployments that omit the regions that their targets exclude.
	LevelScope = 5
	// LevelSkipHooks covers rollbacks that skip hooks.
	LevelSkipHooks = 5
	// LevelSwitch covers the settings of DeploySpec.UsesSwitchSettings.
	LevelSwitch = 5
	// LevelTeams covers private apps, grants limited by machine tags, and Approvers.ExcludePusher and Stop.
	LevelTeams = 5
	// LevelUpgrade covers DeploySpec.Upgrade.
	LevelUpgrade = 5

	// LevelDefaults covers the settings of DeploySpec.UsesLevel6Settings.
	//
	// DeploySpec.RecordedDefaults needs no level, so that recording it does not prevent a downgrade. No transition depends
	// on it, and if an older server drops it, the next leader records it again.
	LevelDefaults = 6
	// LevelConvergence covers skipped regions, their missed hooks, repairs between regions, shared artifacts, and stops that preempt.
	LevelConvergence = 6
	// LevelBuildAgain covers Submit.BuildAgain.
	LevelBuildAgain = 6
	// LevelRegionRemoval covers removing a region.
	LevelRegionRemoval = 6
	// LevelReplacement covers MachineRemove.Replaced.
	LevelReplacement = 6
	// LevelSealedSource covers a source.git with SealedSourcePrefix, which an older server could not build from.
	LevelSealedSource = 6
	// LevelTraffic covers traffic analysis. An older server would drop it and continue the roll-out.
	LevelTraffic = 6

	// LevelDefaults5 covers the settings of DeploySpec.UsesLevel7Settings.
	LevelDefaults5 = 7
	// LevelSkipUnreachable covers Submit.SkipUnreachable.
	LevelSkipUnreachable = 7
	// LevelSubmitIgnoreMetrics covers Submit.IgnoreMetrics.
	LevelSubmitIgnoreMetrics = 7

	// LevelAvailability covers the settings of DeploySpec.UsesLevel8Settings.
	LevelAvailability = 8

	// LevelLastingWatch covers Revert.AfterSubmission. An older server refuses that rollback.
	LevelLastingWatch = 9
	// LevelServing covers DeploySpec.UsesLevel9Settings and RefResolve.
	LevelServing = 9
)

// levelHookCause is the level from which causedByHook uses hook states and labels. No command raises the level for it.
const levelHookCause = 6

// feature is payload content that servers below a level would drop or misread.
type feature struct {
	name   string
	level  int
	usedBy predicate
}

// features lists what raises a command's level above that of its type, which is in commands. The order of rows does
// not matter. Do not widen a released row: regions with older servers would refuse commands that they accept now.
var features = []feature{
	{"allow empty", LevelAllowEmpty, inPayload(func(p Submit) bool { return p.AllowEmpty })},
	{"orders", LevelOrders, anyOf(
		inPayload(func(p Submit) bool { return p.Order != "" }),
		inDeployments(func(d *starling.Deployment) bool { return d.Order != "" }),
		inGoals(func(g *starling.Goal) bool { return g.Anew != "" || g.Deleted }),
		inMirroredApps(func(a *starling.App) bool { return !a.DeletedAt.IsZero() }),
	)},
	{"quoted selectors", LevelQuotes, inApps(hasQuotedSelector)},
	{"refs", LevelRefs, anyOf(
		inPayload(func(p Submit) bool { return p.Ref != "" }),
		inPayload(func(p JobLease) bool { return p.NoRefs }),
		inPayload(func(p JobComplete) bool { return p.SHA != "" }),
		inDeployments(func(d *starling.Deployment) bool { return d.Ref != "" }),
	)},
	{"stepwise rollback", LevelStepwise, inPayload(func(p Submit) bool { return p.Stepwise })},
	{"runtime settings", LevelSurroundings, inApps(hasRuntimeSettings)},
	{"secrets", LevelSurroundings, inPayload(func(p Mirror) bool { return len(p.Batch.Secrets) > 0 })},

	{"labels and approvers", LevelAccess, inAppsAndDeployments(hasLabelsOrApprovers)},
	{"emergency approval", LevelAccess, inPayload(func(p Approve) bool { return p.Emergency != "" })},
	{"token grants", LevelAccess, inTokens(func(k *starling.Token) bool { return k.Grant != nil })},
	{"sign-outs", LevelAccess, inPayload(func(p Mirror) bool { return len(p.Batch.SignOuts) > 0 })},
	{"provenance", LevelAccess, anyOf(
		inApps(func(a *starling.App) bool { return a.Deploy.Provenance != nil }),
		inGoals(func(g *starling.Goal) bool { return g.Deploy.Provenance != nil }),
	)},
	{"conditional secrets", LevelConditions, inPayload(func(p SecretSet) bool { return p.IfExists != nil })},
	{"environments", LevelEnvironments, anyOf(
		inPayload(func(p Submit) bool { return p.Carried != nil }),
		inApps(func(a *starling.App) bool { return a.Environment != nil }),
	)},
	{"metrics", LevelMetrics, anyOf(
		inSpecs(func(s *starling.DeploySpec) bool { return len(s.Strategy.Metrics) > 0 }),
		inDeployments(func(d *starling.Deployment) bool { return len(d.Spec.Deploy.Strategy.Metrics) > 0 }),
	)},
	{"artifact deletion", LevelUpkeep, inPayload(func(p Mirror) bool { return len(p.Batch.Discards) > 0 })},
	{"quotas and moves", LevelUpkeep, inMirroredApps(func(a *starling.App) bool { return a.Upkeep != starling.Upkeep{} })},

	{"cordon", LevelCordon, inPayload(func(p MachineStanding) bool { return p.Cordon })},
	{"dollar escapes", LevelDollarEscapes, inPayload(func(p AppApply) bool { return p.App.Deploy.DollarEscapes })},
	{"ephemeral machines", LevelEphemeral, anyOf(
		inPayload(func(p JoinTokenCreate) bool { return p.Token.RemoveAfter != 0 }),
		inPayload(func(p MachineEnrol) bool { return p.Grant != nil || !p.Replaces.IsZero() }),
	)},
	{"exact waves", LevelExactWaves, anyOf(
		inPayload(func(p Submit) bool { return p.ExactWaves }),
		inApps(func(a *starling.App) bool { return a.Deploy.Strategy.HasCounts() }),
		inDeployments(func(d *starling.Deployment) bool { return d.ExactWaves }),
		inGoals(func(g *starling.Goal) bool { return len(g.RankLimits) > 0 }),
	)},
	{"host tokens", LevelHosts, inPayload(func(p JoinTokenCreate) bool { return len(p.Token.Roles)+len(p.Token.Sealed) > 0 })},
	{"images", LevelImages, anyOf(
		inPayload(func(p Submit) bool { return p.Image != "" }),
		inPayload(func(p JobLease) bool { return p.Images }),
		inApps((*starling.App).UsesImageSettings),
		inSpecs((*starling.DeploySpec).UsesImageSettings),
	)},
	{"lost enrolment", LevelLostEnrolment, anyOf(
		inPayload(func(p MachineRegister) bool { return p.Lost != nil }),
		inPayload(func(p MachineRemove) bool { return p.Remember }),
	)},
	{"preempting rollback", LevelPreempt, inPayload(func(p Submit) bool { return p.Preempt })},
	{"build reuse", LevelReuse, anyOf(
		inPayload(func(p Submit) bool { return p.NoReuse }),
		inPayload(func(p JobComplete) bool { return p.Reused }),
		inApps(func(a *starling.App) bool { return a.Source.Paths != nil }),
	)},
	{"region scope", LevelScope, anyOf(
		inPayload(func(p Submit) bool { return p.Scoped }),
		inDeployments(isScoped),
	)},
	{"skipped hooks", LevelSkipHooks, anyOf(
		inPayload(func(p Submit) bool { return p.SkipHooks }),
		inApps(func(a *starling.App) bool { return len(a.Deploy.Hooks.SkippedOnRollback()) > 0 }),
		inReleases(func(r *starling.Release) bool { return len(r.Deploy.Hooks.SkippedOnRollback()) > 0 }),
	)},
	{"switch settings", LevelSwitch, inSpecs((*starling.DeploySpec).UsesSwitchSettings)},
	{"teams", LevelTeams, NeedsTeams},
	{"self-upgrade", LevelUpgrade, inSpecs(func(s *starling.DeploySpec) bool { return s.Upgrade })},

	{"level 6 settings", LevelDefaults, inSpecs((*starling.DeploySpec).UsesLevel6Settings)},
	{"rollback with a build", LevelBuildAgain, inPayload(func(p Submit) bool { return p.BuildAgain != nil })},
	{"preempting stop", LevelConvergence, inPayload(func(p Submit) bool { return p.StopNow })},
	{"skipped regions", LevelConvergence, anyOf(
		inDeployments(func(d *starling.Deployment) bool { return len(d.SkippedRegions) > 0 }),
		inReleases(func(r *starling.Release) bool { return len(r.MissedHooks) > 0 }),
	)},
	{"sealed source", LevelSealedSource, inPayload(func(p AppApply) bool { return strings.Contains(p.App.Source.Git, SealedSourcePrefix) })},
	{"traffic analysis", LevelTraffic, anyOf(
		inSpecs(func(s *starling.DeploySpec) bool { return s.Strategy.Traffic != nil }),
		inDeployments(func(d *starling.Deployment) bool { return d.Spec.Deploy.Strategy.Traffic != nil }),
	)},
	{"watch", LevelTraffic, anyOf(
		inPayload(func(p Submit) bool { return p.Revert != nil }),
		inDeployments(usesWatch),
		inPayload(func(p HistoryImport) bool { return anyRecord(p.Deployments, usesWatch) }),
	)},
	{"unhealthy notice", LevelTraffic, inPayload(func(p SinkCreate) bool { return slices.Contains(p.Sink.Notices, starling.NoticeUnhealthy) })},
	{"replaced machine", LevelReplacement, inPayload(func(p MachineRemove) bool { return p.Replaced })},

	{"level 7 settings", LevelDefaults5, inSpecs((*starling.DeploySpec).UsesLevel7Settings)},
	{"submission without metrics", LevelSubmitIgnoreMetrics, inPayload(func(p Submit) bool { return p.IgnoreMetrics != "" })},
	{"skip unreachable", LevelSkipUnreachable, anyOf(
		inPayload(func(p Submit) bool { return p.SkipUnreachable }),
		inDeployments(func(d *starling.Deployment) bool { return d.SkipUnreachable }),
	)},

	{"worker selectors", LevelWorkers, anyOf(
		inAppsAndDeployments((*starling.App).SelectsWorkers),
		inPayload(func(p Submit) bool { return p.BuildAgain != nil && p.BuildAgain.Workers != "" }),
	)},
	{"Dockerfiles", LevelWorkers, anyOf(
		inAppsAndDeployments((*starling.App).BuildsDockerfile),
		inPayload(func(p Submit) bool { return p.BuildAgain != nil && p.BuildAgain.Dockerfile != "" }),
	)},
	{"builds", LevelBuilds, usesBuilds},
	{"level 8 settings", LevelAvailability, anyOf(
		inSpecs((*starling.DeploySpec).UsesLevel8Settings),
		inDeployments(func(d *starling.Deployment) bool { return d.Spec.Deploy.UsesLevel8Settings() }),
	)},

	{"level 9 settings", LevelServing, anyOf(
		inSpecs((*starling.DeploySpec).UsesLevel9Settings),
		inDeployments(func(d *starling.Deployment) bool { return d.Spec.Deploy.UsesLevel9Settings() }),
	)},
	{"watch after a submission", LevelLastingWatch, anyOf(
		inPayload(func(p Submit) bool { return p.Revert != nil && p.Revert.AfterSubmission }),
		inPayload(func(p Revert) bool { return p.AfterSubmission }),
	)},
}

// requiredLevel returns the highest level among the features that a payload uses, or 0 if it uses none.
func requiredLevel(among []feature, payload any) (level int) {
	for _, f := range among {
		if f.level > level && f.usedBy(payload) {
			level = f.level
		}
	}
	return level
}

// NeedsTeams reports whether a command's payload needs LevelTeams.
func NeedsTeams(payload any) bool {
	grant := func(g *starling.Grant) bool {
		return g != nil && (len(g.MachineTags) > 0 || slices.Contains(g.Acts, starling.ActInspect))
	}
	rule := func(r starling.Rule) bool { return r.Private || grant(&r.Grant) }
	return anyOf(
		inPayload(func(p RulesApply) bool { return slices.ContainsFunc(p.Rules, rule) }),
		inPayload(func(p *starling.RuleSet) bool { return slices.ContainsFunc(p.Rules, rule) }),
		inTokens(func(k *starling.Token) bool { return grant(k.Grant) }),
		inAppsAndDeployments(func(a *starling.App) bool {
			approvers := a.Deploy.Strategy.Approvers
			return approvers != nil && (approvers.ExcludePusher || approvers.Stop)
		}),
	)(payload)
}

func usesWatch(d *starling.Deployment) bool {
	return !d.WatchEnd.IsZero() || d.RevertedBy != "" || isAutomatic(d)
}

func hasQuotedSelector(a *starling.App) bool {
	_, ok := starling.RuledSelector(a.Deploy.Targets)
	return !ok
}

func hasRuntimeSettings(a *starling.App) bool {
	d := &a.Deploy
	switches, confined := d.Drain != 0 || d.Alone || d.ListenFDs, d.User != "" || d.Limits != nil
	return d.Surrounded() || switches || confined || len(a.WorkerSecretNames()) > 0
}

func hasLabelsOrApprovers(a *starling.App) bool {
	return len(a.Labels) > 0 || a.Deploy.Strategy.Approvers != nil
}

// predicate reports whether a command's payload uses a feature.
type predicate func(payload any) bool

func anyOf(all ...predicate) predicate {
	return func(payload any) bool {
		return slices.ContainsFunc(all, func(uses predicate) bool { return uses(payload) })
	}
}

// inPayload tests payloads of type P.
func inPayload[P any](uses func(P) bool) predicate {
	return func(payload any) bool {
		p, ok := payload.(P)
		return ok && uses(p)
	}
}

// inApps tests applied and mirrored apps.
func inApps(uses func(*starling.App) bool) predicate {
	return anyOf(inPayload(func(p AppApply) bool { return uses(&p.App) }), inMirroredApps(uses))
}

// inAppsAndDeployments also tests the copy of the app in each mirrored deployment.
func inAppsAndDeployments(uses func(*starling.App) bool) predicate {
	return anyOf(inApps(uses), inDeployments(func(d *starling.Deployment) bool { return uses(&d.Spec) }))
}

// inSpecs tests the deploy specs of apps, goals and releases.
func inSpecs(uses func(*starling.DeploySpec) bool) predicate {
	return anyOf(
		inApps(func(a *starling.App) bool { return uses(&a.Deploy) }),
		inGoals(func(g *starling.Goal) bool { return uses(&g.Deploy) }),
		inReleases(func(r *starling.Release) bool { return uses(&r.Deploy) }),
	)
}

// inTokens tests created and mirrored tokens.
func inTokens(uses func(*starling.Token) bool) predicate {
	return anyOf(
		inPayload(func(p TokenCreate) bool { return uses(&p.Token) }),
		inPayload(func(p Mirror) bool { return anyRecord(p.Batch.Tokens, uses) }),
	)
}

func inMirroredApps(uses func(*starling.App) bool) predicate {
	return inPayload(func(p Mirror) bool { return anyRecord(p.Batch.Apps, uses) })
}

func inDeployments(uses func(*starling.Deployment) bool) predicate {
	return inPayload(func(p Mirror) bool { return anyRecord(p.Batch.Deployments, uses) })
}

func inGoals(uses func(*starling.Goal) bool) predicate {
	return inPayload(func(p Mirror) bool { return anyRecord(p.Batch.Goals, uses) })
}

func inReleases(uses func(*starling.Release) bool) predicate {
	return inPayload(func(p Mirror) bool { return anyRecord(p.Batch.Releases, uses) })
}

// anyRecord skips nil records, because a batch from another region has not been validated yet.
func anyRecord[T any](all []*T, uses func(*T) bool) bool {
	return slices.ContainsFunc(all, func(r *T) bool { return r != nil && uses(r) })
}
