//go:build linux

package cli

import (
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

type responses = map[string]any

// screens returns the commands that have transcripts, by the name of the file.
func screens() map[string]*commandScreen {
	all := map[string]*commandScreen{}
	for _, some := range []map[string]*commandScreen{deployScreens(), statusScreens(), whyScreens(), planScreens(), historyScreens(), appScreens(), stateScreens()} {
		maps.Copy(all, some)
	}
	return all
}

// following is a command that submits a deployment, and follows it to its end.
func following(command string, submitted, end *starling.Deployment, more responses) *commandScreen {
	s := &commandScreen{command: command, events: []any{phaseEvent(0, submitted.Phase, ""), phaseEvent(end.EndedAt.Sub(submittedAt), end.Phase, end.Reason)}}
	if submitted.Phase == starling.PhaseQueued {
		s.events = rolloutEvents(end)
		s.log = "starling: running ./build.sh\ncompiling " + strings.Repeat("a long line ", 20) + "\n\x1b[32mdone\x1b[0m\n"
	}
	s.responses = responses{
		"status/leader": starling.LeaderStatus{Region: "eu"}, "POST deployments": submitted, "POST apps/shop/rollback": submitted,
		"deployments/d-1": end, "apps/shop/endpoints": endpoints(),
		"deployments/d-8": record(starling.PhaseSucceeded, func(d *starling.Deployment) {
			d.Spec.Deploy.Env, d.Spec.Deploy.SecretVersions = map[string]string{"DATABASE": "postgres"}, map[string]uint64{"DB_PASSWORD": 12}
		}),
	}
	maps.Copy(s.responses, more)
	return s
}

func deployScreens() map[string]*commandScreen {
	deploy, queued := "deploy shop --sha "+newCommit, record(starling.PhaseQueued)
	warned := record(starling.PhaseQueued, func(d *starling.Deployment) { d.Warnings = []string{"this ends the watch period of d-0"} })
	reverting := responses{"deployments/d-1/why": &starling.Why{
		App: "shop", Reverting: &starling.Reverting{From: "d-1", To: oldArtifact, Machines: 2},
		Output: &starling.Output{Region: "eu", Machine: "m1", Text: "NameError\x1b[2J\n"},
	}}
	rollback := record(starling.PhaseRollingOut, asRollback)
	return map[string]*commandScreen{
		"deploy-succeeded": following(deploy, warned, record(starling.PhaseSucceeded, func(d *starling.Deployment) {
			d.WatchEnd, d.AppTime.CommandMS = after(150*time.Second), 3500
			d.Hooks = []starling.HookRun{{Scope: starling.HookDeployment, State: starling.HookDone, Worker: "w1/hook", Region: "eu", Attempt: 2, BeganAt: submittedAt, EndedAt: after(2 * time.Second)}}
			d.Verdicts = []starling.MetricVerdict{{Metric: starling.TrafficMetric, State: starling.VerdictSkipped, Reason: "too little traffic: 0 of 12 requests failed"}}
		}), nil),
		"deploy-failed": following(deploy, queued, record(starling.PhaseFailed, failedToStart), reverting),
		"deploy-cancelled": following(deploy, queued, record(starling.PhaseCancelled, func(d *starling.Deployment) {
			d.Reason, d.Timings.RolloutMS, d.Fence = "cancelled by token:ops", 0, &starling.Fence{Index: 67, Lease: 61}
		}), nil),
		"deploy-detached": following(deploy+" --detach", warned, queued, nil),
		"deploy-refused":  {command: deploy},
		"rollback-dry-run": {command: "rollback shop --dry-run", responses: responses{"GET apps/shop/rollback": starling.RollbackPlan{
			App: "shop", From: newRelease, To: oldRelease, Changes: envChange, Secrets: []starling.SecretChange{{Name: "DB_PASSWORD", Old: 12, New: 9}},
			Cancels: []string{"d-2"}, SkippedHooks: []string{"pre"}, MaxUnavailable: "25%", DeregisterDelay: starling.Duration(30 * time.Second),
		}}},
		"rollback-succeeded": following("rollback shop", rollback, record(starling.PhaseSucceeded, asRollback), nil),
		"rollback-unconfirmed": following("rollback shop", rollback, record(starling.PhaseSucceeded, asRollback, func(d *starling.Deployment) {
			d.Machines, d.UnreachableRegions, d.SkippedHooks = starling.Counts{}, []string{"eu", "us"}, []string{"pre_once"}
		}), nil),
		"rollback-failed":          following("rollback shop", rollback, record(starling.PhaseFailed, asRollback, failedToStart), reverting),
		"rollback-awaits-approval": following("rollback shop --detach", record(starling.PhaseAwaitingApproval, asRollback), rollback, nil),
	}
}

func statusScreens() map[string]*commandScreen {
	of := func(d *starling.Deployment, flags string) *commandScreen {
		return &commandScreen{command: "status d-1" + flags, responses: responses{
			"deployments/d-1": d, "deployments/d-1/why": &starling.Why{}, "status/apps": statuses(healthyApp()),
			"deployments/d-2": record(starling.PhaseSucceeded, asRollback, func(d *starling.Deployment) { d.Rollback.Reason = crashReason }),
		}}
	}
	reverted := healthyApp()
	reverted.Name, reverted.Reverting = "blog", &starling.Reverting{From: "d-7", To: oldArtifact, Machines: 1}
	troubled := statuses(troubledApp(), reverted)
	troubled.Unheard = []string{"ap"}
	broken := []starling.BrokenNode{{Region: "eu", Node: "m3", Fault: starling.FaultDiskFull}}
	running := record(starling.PhaseSucceeded, func(d *starling.Deployment) { d.Spec.Deploy.SecretVersions = map[string]uint64{"DB": 1} })
	applied := running.Spec
	applied.Deploy.Env = map[string]string{"MODE": "b"}
	problems := responses{
		"deployments": []*starling.Deployment{record(starling.PhaseQueued), record(starling.PhaseRollingOut, func(d *starling.Deployment) {
			d.ID, d.App, d.Paused, d.Machines.Absent, d.Machines.Broken = "d-8", "blog", true, 1, 1
		})},
		"status/apps": troubled, "ailments": ailments(), "nodes": []map[string]string{{"name": "m9", "region": "eu"}},
		"warnings": []starling.Warning{{Kind: starling.WarningCacheFull, Region: "us", Text: "cache c2 is full", Hint: "add disk space"}},
		"regions": []starling.RegionStatus{{Name: "eu", Broken: 2, BrokenSamples: broken, ObjectStore: &starling.ObjectStoreStatus{
			URL: "s3://backup", Directory: "acme/eu/1/", Listed: true, Stored: 12, LastSnapshot: submittedAt, Healthy: true,
			RestorableUntil: submittedAt, UnsavedMS: 12000, CheckedAt: submittedAt,
		}}},
		"deployments/d-1": running, "apps/shop": applied, "apps/shop/secrets": []map[string]any{{"name": "DB", "version": 2}},
		"apps/shop/written-files": []starling.WrittenFiles{{Region: "eu", Machine: "m1", Dir: "/var/lib/starling/releases/8", Paths: []string{"uploads/a.png"}, Count: 3}},
	}
	quiet := responses{"deployments": []any{}, "status/apps": statuses(healthyApp()), "regions": []any{}}
	diverged, unhealthy := maps.Clone(quiet), maps.Clone(problems)
	diverged["status/apps"] = statuses(troubledApp())
	unhealthy["status/apps"], unhealthy["regions"] = quiet["status/apps"], quiet["regions"]
	metric := starling.MetricVerdict{Metric: "errors", State: starling.VerdictFailed, Reason: "0.4 is above 0.01"}
	return map[string]*commandScreen{
		"status-quiet":        {command: "status", responses: quiet},
		"status-problems":     {command: "status", responses: problems},
		"status-diverged":     {command: "status", responses: diverged},
		"status-unhealthy":    {command: "status", responses: unhealthy},
		"status-full":         {command: "status --full", responses: problems},
		"status-check-passes": {command: "status --check", responses: quiet},
		"status-check-fails":  {command: "status --check", responses: problems},
		"status-app":          {command: "status shop", responses: quiet},
		"status-app-problems": {command: "status shop", responses: problems},
		"status-queued":       of(record(starling.PhaseQueued), ""),
		"status-timeline": of(record(starling.PhaseSucceeded, func(d *starling.Deployment) {
			d.Times = []starling.RegionTimes{
				{Region: "eu", UploadMS: 3000, PlacedMS: 4200, FetchMS: 4300, AllStagedMS: 5500},
				{Region: "us", FirstByteMS: 3300, PlacedMS: 5000, FetchMS: 4900, AllStagedMS: 6000, EarlyBytes: 1e6},
			}
		}), " --timeline --verbose"),
		"status-crashed": of(record(starling.PhaseFailed, func(d *starling.Deployment) {
			d.Reason, d.RevertedTo, d.UnreachableRegions = crashReason, newArtifact, []string{"ap"}
			d.Machines.Broken, d.Machines.BrokenSamples, d.Machines.Cordoned = 2, broken, 1
		}), ""),
		"status-metric-failed": of(record(starling.PhaseFailed, func(d *starling.Deployment) {
			d.Verdicts = []starling.MetricVerdict{{Metric: "latency", State: starling.VerdictPassed, Reason: "within its bounds"}, metric}
			d.Reason = "metric " + d.VerdictText(metric)
		}), ""),
		"status-hook-failed": of(record(starling.PhaseFailed, func(d *starling.Deployment) {
			d.Reason, d.RevertedTo, d.Machines.Healthy = "hook pre_once failed on worker w1: exit status 1", oldArtifact, 0
			d.Hooks = []starling.HookRun{{Scope: starling.HookDeployment, State: starling.HookFailed}}
		}), ""),
		"status-rolled-back": of(record(starling.PhaseSucceeded, func(d *starling.Deployment) { d.RevertedBy = "d-2" }), ""),
	}
}

func whyScreens() map[string]*commandScreen {
	of := func(y *starling.Why, flags string) *commandScreen {
		return &commandScreen{command: "why d-1" + flags, responses: responses{"deployments/d-1/why": y}}
	}
	return map[string]*commandScreen{
		"why-transfer": of(explanation(starling.PhaseStaging, func(y *starling.Why) {
			y.Answer, y.Machines.Staged = []string{"Region eu: 2 of 3 machines hold it. Slowest to fetch: m1 (1.5s, bound by its disk)."}, 2
			y.Machines.Slowest = []starling.SlowMachine{{Node: "m1", Region: "eu", FetchMS: 1500, Bound: starling.BoundDisk}}
			y.Machines.Distrusted = []starling.Accused{{Node: "c1", Region: "eu", Cache: true, By: "m1", Accusers: 3, Reason: "sent wrong bytes"}}
			y.Machines.Samples = failureSamples()[:1]
			y.Links = []starling.RegionLink{{From: "eu", To: "us", RTTMS: 80, Loss: 0.001, BytesPerSecond: 30e6, Connections: 8, Active: true}, {From: "us", To: "eu"}}
		}), ""),
		"why-starting": of(explanation(starling.PhaseRollingOut, func(y *starling.Why) {
			y.Answer, y.Traffic = []string{"Waiting for m1. Slowest to fetch: m1 (1.5s, bound by its disk). Failed: m2."}, appTraffic()
			y.Brief = []string{"Waiting for m1. Failed: m2."}
		}), ""),
		"why-failed": of(explanation(starling.PhaseFailed, func(y *starling.Why) {
			d := record(starling.PhaseFailed, failedToStart)
			y.Reason, y.Machines, y.Fence, y.Output = d.Reason, d.Machines, d.Fence, &starling.Output{Note: "the machine's log no longer has the output"}
		}), ""),
		"why-skipped-push": of(&starling.Why{
			Deployment: "d-1", App: "shop", Phase: starling.PhaseCancelled, Reason: "the push changes no file in source.paths", Fence: &starling.Fence{Index: 67},
		}, ""),
		"why-machine": of(explanation(starling.PhaseSucceeded, fetchAccount), " --machine m1"),
		"why-chunks":  of(explanation(starling.PhaseSucceeded, fetchAccount), " --machine m1 --chunks"),
	}
}

func planScreens() map[string]*commandScreen {
	of := func(p *starling.Plan) *commandScreen {
		return &commandScreen{command: "plan shop", responses: responses{"apps/shop": record(starling.PhaseQueued).Spec, "apps/shop/plan": p}}
	}
	return map[string]*commandScreen{
		"plan-changes": of(changingPlan()),
		"plan-image": of(&starling.Plan{
			App: "shop", Image: "registry.example/shop:2", ImageDigest: newArtifact, ImageInfo: &starling.ImageInfo{Layers: 4, LayerBytes: 90e6}, Container: true, Change: true,
		}),
		"plan-unchanged": of(&starling.Plan{
			App: "shop", Previous: oldRelease,
		}),
	}
}

func historyScreens() map[string]*commandScreen {
	all := responses{
		"apps/shop/history": pastDeployments(),
		"apps/shop/diff": starling.DeploymentDiff{
			App: "shop", From: "d-1", To: "d-3", SHAs: [2]string{oldCommit, newCommit}, Changes: envChange, Gaps: []string{"d-3"},
			Commits: commits(), Removed: commits()[:1], RemovedOmitted: 2,
		},
		"deployments/d-1/provenance": starling.Provenance{
			Deployment: "d-1", App: "shop", SHA: newCommit, Command: []string{"make", "dist"}, Problem: "the signer's certificate has expired",
			Artifact:  &starling.Artifact{Digest: newArtifact, Sandboxed: true, Built: &starling.Built{Deployment: "d-1", Worker: "w1", StartedAt: submittedAt, EndedAt: after(4 * time.Second)}},
			Signature: &starling.Signature{By: "w1", Key: "ed25519", At: after(4 * time.Second), Roles: []starling.Role{starling.RoleWorker}},
		},
	}
	return map[string]*commandScreen{
		"history":            {command: "history shop --limit 5", responses: all},
		"history-verbose":    {command: "history shop --limit 5 --verbose", responses: all},
		"history-diff":       {command: "history shop --diff d-1 d-3", responses: all},
		"history-provenance": {command: "history d-1 --provenance", responses: all},
	}
}

func appScreens() map[string]*commandScreen {
	d := record(starling.PhaseSucceeded)
	d.Spec.Home, d.Spec.Revision, d.Spec.Source.Git = "eu", 12, "https://git.example/shop.git"
	d.Spec.SetDefaults()
	all := responses{
		"apps": []starling.App{d.Spec}, "apps/shop": d.Spec, "status/apps": statuses(healthyApp()),
		"apps/shop/releases": []starling.Release{{Generation: d.Generation, Deployment: d.ID, SHA: d.SHA, Artifact: d.Artifact, At: d.EndedAt}},
		"deployments":        []*starling.Deployment{d}, "deployments/d-1/why": explanation(starling.PhaseSucceeded),
	}
	troubled := maps.Clone(all)
	troubled["status/apps"] = statuses(troubledApp())
	return map[string]*commandScreen{
		"app-show":          {command: "app show shop", responses: all},
		"app-mistyped":      {command: "app show shpo", responses: all},
		"why-healthy":       {command: "why shop", responses: all},
		"why-not-converged": {command: "why shop", responses: troubled},
	}
}

// stateScreens have the states of releases. The other screens show a server that sends none.
func stateScreens() map[string]*commandScreen {
	const rejection = "2 of 3 machines crashed while it was watched"
	var releases []starling.ReleaseStatus
	var history []starling.HistoryEntry
	for i, trial := range []starling.Trial{{State: starling.ReleaseOnTrial}, {State: starling.ReleaseRejected, Rejection: rejection}, {State: starling.ReleaseProven}} {
		g := starling.Generation{Sequence: uint64(8 - i)}
		releases = append(releases, starling.ReleaseStatus{
			Generation: g, Artifact: oldArtifact, SHA: newCommit, At: submittedAt, Trial: trial,
			Readiness: &starling.Readiness{Current: i == 0},
		})
		history = append(history, starling.HistoryEntry{
			ID: fmt.Sprint("d-", g.Sequence), Phase: starling.PhaseSucceeded, Release: g.Number(), SHA: newCommit, Actor: "token:ci", CreatedAt: submittedAt,
			State: trial.State, Rejection: trial.Rejection,
		})
	}
	history = append(history, starling.HistoryEntry{ID: "d-5", Phase: starling.PhaseFailed, SHA: oldCommit, Actor: "token:ci", CreatedAt: submittedAt, State: starling.ReleaseRejected})
	warnings, stopped := []string{"release 7 was rejected: " + rejection}, healthyApp()
	stopped.Condition, stopped.GaveUp = starling.ConditionAiling, "release 6, which was proven, fails too"
	rollback := record(starling.PhaseRollingOut, asRollback, func(d *starling.Deployment) { d.RestoredState, d.Warnings = starling.ReleaseRejected, warnings })
	all := responses{
		"apps/shop/releases": releases, "apps/shop/history": history, "status/apps": statuses(stopped),
		"GET apps/shop/rollback": starling.RollbackPlan{App: "shop", From: newRelease, To: oldRelease, RestoredState: starling.ReleaseRejected, Warnings: warnings},
	}
	return map[string]*commandScreen{
		"states-releases":         {command: "app releases shop", responses: all},
		"states-history":          {command: "history shop", responses: all},
		"states-history-verbose":  {command: "history shop --verbose", responses: all},
		"states-rollback-dry-run": {command: "rollback shop --to 7 --dry-run", responses: all},
		"states-rollback":         following("rollback shop --to 7 --detach", rollback, rollback, nil),
		"states-gave-up":          {command: "status shop", responses: all},
	}
}
