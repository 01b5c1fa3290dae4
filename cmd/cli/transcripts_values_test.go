//go:build linux

package cli

import (
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// The values have no causes, like those of 0.5.0. They lie in the future, so that every age is zero.
var (
	submittedAt              = time.Date(2100, 1, 2, 3, 4, 5, 0, time.Local)
	newCommit, oldCommit     = strings.Repeat("ab", 20), strings.Repeat("cd", 20)
	newArtifact, oldArtifact = starling.DigestOf([]byte("new")), starling.DigestOf([]byte("old"))

	newRelease = starling.PlanRelease{Generation: starling.Generation{Epoch: 1, Sequence: 8}, Artifact: newArtifact, SHA: newCommit, Deployment: "d-8"}
	oldRelease = starling.PlanRelease{Generation: starling.Generation{Epoch: 1, Sequence: 7}, Artifact: oldArtifact}

	transferred = starling.Bytes{Artifact: 80e6, New: 2e6, WAN: 2e6, CacheOut: 4e6, Peer: 8e6, PeerRack: 6e6, PeerZone: 2e6, Local: 468e6}
	stageTimes  = starling.Timings{QueuedMS: 100, BuildMS: 4000, ReplicateMS: 900, StageMS: 1000, RolloutMS: 24000, TotalMS: 30000}
	envChange   = []starling.FieldChange{{Field: "deploy.env.MODE", Old: `"a"`, New: `"b"`}, {Field: "deploy.port", New: "8080"}}
)

const (
	startFailure = "exit status 1; its last output:\nTraceback (most recent call last):\nNameError: name 'db' is not defined\nworker exiting"
	crashReason  = "2 of 6 machines crashed or failed, more than the 0% allowed: m1: exit status 1"
)

func after(d time.Duration) time.Time { return submittedAt.Add(d) }

// record returns a deployment in a phase, with changes.
func record(phase starling.Phase, changes ...func(*starling.Deployment)) *starling.Deployment {
	d := &starling.Deployment{
		ID: "d-1", App: "shop", Home: "eu", SHA: newCommit, Actor: "token:ci", Phase: phase,
		CreatedAt: submittedAt, PhaseAt: submittedAt, Deadline: after(30 * time.Minute),
	}
	d.Spec.Name = d.App
	d.Spec.Deploy = starling.DeploySpec{
		Run: []string{"./shop"}, Switch: starling.SwitchProxy, Health: &starling.Health{HTTP: "http://127.0.0.1:$PORT/up"},
		Strategy: starling.Strategy{Waves: []string{"25%", "100%"}, Traffic: &starling.TrafficAnalysis{}},
	}
	if phase != starling.PhaseQueued {
		d.Artifact, d.Generation, d.Attempt, d.Bytes = newArtifact, newRelease.Generation, 1, transferred
		d.Regions = []starling.Placing{{Name: "eu", Placed: true}, {Name: "us", Placed: true}}
		d.Machines = starling.Counts{Target: 6, Staged: 6, Due: 2, Healthy: 2}
	}
	if phase.Terminal() {
		d.PhaseAt, d.EndedAt, d.Timings = after(30*time.Second), after(30*time.Second), stageTimes
	}
	if phase == starling.PhaseSucceeded {
		d.Machines.Due, d.Machines.Healthy = 6, 6
	}
	for _, change := range changes {
		change(d)
	}
	return d
}

func failedToStart(d *starling.Deployment) {
	d.Reason, d.RevertedTo = "2 of 6 machines failed, more than the 0% allowed: eu/m1: "+startFailure, oldArtifact
	d.Machines.Healthy, d.Machines.Failed, d.Machines.Samples = 0, 2, failureSamples()
	d.Fence = &starling.Fence{Index: 324, Generation: newRelease.Generation, Goal: starling.Generation{Epoch: 1, Sequence: 9}}
}

func asRollback(d *starling.Deployment) {
	d.SHA, d.Artifact, d.RollbackOf = "", oldArtifact, "d-0"
	d.Rollback = &starling.RollbackSummary{From: newRelease, To: oldRelease, Cancelled: []string{"d-2"}}
}

func failureSamples() []starling.FailureSample {
	return []starling.FailureSample{{Region: "eu", Node: "m1", Reason: startFailure}, {Region: "us", Node: "m2", Reason: startFailure}}
}

func phaseEvent(d time.Duration, phase starling.Phase, detail string) starling.Event {
	return starling.Event{At: after(d), Type: starling.EventDeploymentPhase, Deployment: "d-1", Phase: phase, Detail: detail}
}

func rolloutProgress(d time.Duration) *starling.DeploymentProgress {
	return &starling.DeploymentProgress{
		Deployment: "d-1", App: "shop", Phase: starling.PhaseRollingOut, CreatedAt: submittedAt, Deadline: after(30 * time.Minute), At: after(d),
		Attempt: 1, Worker: "w1", Waves: 2, Step: "wave 1 of 2", EndsAt: after(d + 45*time.Second), Waits: []starling.Wait{{Kind: starling.WaitWorker, Text: "us/m4 has not reported", Blocked: true}},
		Machines: starling.Counts{Target: 6, Staged: 5, Healthy: 1, Absent: 1, AbsentSamples: []starling.MachineName{{Region: "us", Node: "m6"}}},
		Ailments: ailments()[:1],
		Regions: []starling.RegionProgress{
			{Name: "eu", Placed: true, Heard: true, Target: 3, Staged: 3, Healthy: 1, Failed: 1},
			{Name: "us", ChunksDone: 30, ChunksTotal: 70, Heard: true, SilentMS: 12000, Target: 3, Staged: 2},
			{Name: "ap"},
		},
	}
}

// rolloutEvents are those of a deployment that is built, rolled out and ends as end.
func rolloutEvents(end *starling.Deployment) []any {
	return []any{
		phaseEvent(100*time.Millisecond, starling.PhaseBuilding, ""),
		phaseEvent(4100*time.Millisecond, starling.PhaseReplicating, ""),
		starling.Event{At: after(5 * time.Second), Type: starling.EventDeploymentPlaced, Detail: "eu"},
		starling.Event{At: after(5 * time.Second), Type: starling.EventDeploymentPlaced, Detail: "us"},
		phaseEvent(5*time.Second, starling.PhaseStaging, ""),
		phaseEvent(6*time.Second, starling.PhaseRollingOut, ""),
		rolloutProgress(20 * time.Second),
		starling.Event{At: after(22 * time.Second), Type: starling.EventDeploymentWave, Detail: "wave 2 of 2: 100%"},
		phaseEvent(30*time.Second, end.Phase, end.Reason),
	}
}

func ailments() []starling.Ailment {
	return []starling.Ailment{
		{App: "shop", Region: "eu", Deployment: "d-1", Machines: 1, Targets: 3, Since: submittedAt, Samples: failureSamples()[:1], Rollback: "starling rollback shop"},
		{App: "blog", Region: "us", Deployment: "d-7", Machines: 2, Targets: 2, Since: submittedAt, Samples: []starling.FailureSample{{Node: "m5", Reason: "HTTP 503"}}},
	}
}

func endpoints() []starling.Endpoint {
	var all []starling.Endpoint
	for n := range strings.SplitSeq("123456", "") {
		all = append(all, starling.Endpoint{Machine: "m" + n, Address: "192.0.2." + n, Port: 8080, Health: starling.EndpointHealthy})
	}
	return all
}

func appTraffic() *starling.AppTraffic {
	return &starling.AppTraffic{NoData: 1, Unheard: []string{"ap"}, Releases: []starling.TrafficSummary{
		{Deployment: "d-1", Machines: 6, Requests: 1200, Errors: 3, Canceled: 2, MedianMS: 4.2, P99MS: 31},
		{Deployment: "d-0", Replaced: true},
	}}
}

func healthyApp() starling.AppStatus {
	census := &starling.AppCensus{Deployment: "d-1", Converged: true, Total: 6, Wanted: 6}
	return starling.AppStatus{
		Name: "shop", Condition: starling.ConditionHealthy, Census: census, Traffic: appTraffic(),
		Regions: []starling.AppRegion{{Name: "eu", Machines: 3, Healthy: 3}, {Name: "us", Machines: 3, Healthy: 3}},
		Release: &starling.DeploymentBrief{
			ID: "d-1", Phase: starling.PhaseSucceeded, PhaseAt: submittedAt, Actor: "token:ci", SHA: newCommit, Artifact: newArtifact, WatchedUntil: after(2 * time.Minute),
		},
	}
}

func troubledApp() starling.AppStatus {
	s := healthyApp()
	s.Condition, s.Traffic = starling.ConditionUpdating, nil
	s.Failed = &starling.DeploymentBrief{ID: "d-2", Phase: starling.PhaseFailed, PhaseAt: after(time.Hour), Ref: "main"}
	s.Regions[0].Healthy, s.Regions[0].Ailing = 1, 1
	s.Regions[0].ProxyErrors = &starling.ProxyErrors{Count: 9, Machines: 1, ExampleCount: 9, Example: starling.FailureSample{Node: "m1", Reason: "connection refused"}}
	s.Census = &starling.AppCensus{
		Deployment: "d-1", Total: 6, Wanted: 4, Other: 1, Unknown: 1,
		Regions: []starling.RegionCensus{{Name: "eu", Others: []starling.MachineGroup{{Machines: 1, Reason: starling.CensusBroken}}}},
	}
	withProblems(s.Census, []starling.CensusProblem{
		{Region: "eu", Reason: starling.CensusBroken, Text: "eu: 1 machine (m3) on d-0 (artifact " + oldArtifact.Short() + "): a broken machine cannot switch; repair it, or drain it to stop its apps"},
		{Region: "eu", Reason: "unhealthy", Text: "eu: 1 machine unhealthy"},
		{Region: "us", Reason: starling.CensusAbsent, Text: "us: 1 machine (m6) unknown for 3m: absent"},
		{Region: "ap", Reason: starling.CensusRegionSilent, Text: "ap: number of machines unknown: the region does not answer"},
		{Text: "a rollout failed and was not reverted"},
	}...)
	return s
}

func statuses(apps ...starling.AppStatus) *starling.AppStatusList {
	return &starling.AppStatusList{Apps: apps}
}

func explanation(phase starling.Phase, changes ...func(*starling.Why)) *starling.Why {
	y := &starling.Why{
		Deployment: "d-1", App: "shop", Phase: phase, PhaseMS: 14000, Timings: stageTimes, Bytes: transferred,
		Machines: starling.Counts{Target: 6, Staged: 6, Due: 2},
		Regions: []starling.RegionWhy{
			{Name: "eu", Placed: true, ChunksDone: 70, ChunksTotal: 70, Heard: true, SilentMS: 300, Bytes: transferred, Target: 3, Staged: 3},
			{Name: "us", Placed: true, ChunksDone: 70, ChunksTotal: 70},
		},
	}
	for _, change := range changes {
		change(y)
	}
	return y
}

func fetchAccount(y *starling.Why) {
	y.Account = &starling.Account{
		Node: "m1", Region: "eu", Zone: "a", Artifact: newArtifact, EndedAt: after(5 * time.Second), TookMS: 1000, Bytes: transferred, HeldBytes: 1e6,
		BestBytesPerSecond: 12e6, CapBytesPerSecond: 50e6,
		Time: []starling.BoundTime{{Bound: starling.BoundOwnLink, MS: 800, Chunks: 2}, {Bound: starling.BoundDisk, MS: 200}, {Bound: starling.BoundCPU}},
		Sources: []starling.SourceAccount{
			{Name: "c1", Kind: starling.SourceCache, Bytes: 4e6, Chunks: 1, ActiveMS: 400, WaitMS: 20},
			{Name: "m2", Kind: starling.SourceRack, Bytes: 1e6, Chunks: 1, ActiveMS: 200, Failures: map[string]int{"corrupt": 1}, Distrusted: "sent wrong bytes"},
		},
		Trace: starling.ChunkTrace{Chunk: []int32{4, 9}, Source: []int32{0, 1}, TookMS: []int32{400, 200}, Bound: []int32{0, 1}, Omitted: 3},
	}
}

func changingPlan() *starling.Plan {
	return &starling.Plan{
		App: "shop", SHA: newCommit, ID: starling.DigestOf([]byte("plan")), Previous: oldRelease, Change: true, Changes: envChange, Leaving: 1,
		Strategy: record(starling.PhaseQueued).Spec.Deploy.Strategy, Bytes: starling.PlanBytes{Artifact: 80e6, New: 2e6, Basis: "like the last build"},
		Regions: []starling.PlanRegion{{Name: "eu", Machines: 3, Absent: 1, Leaving: 1}, {Name: "us", Machines: -1}},
		Stages:  []starling.StageEstimate{{Stage: "build", MS: 4000, Of: 5, Basis: "app"}, {Stage: "stage", MS: 900, Basis: "links"}, {Stage: "roll-out", MS: 9000, Of: 3, Basis: "all"}},
		TotalMS: 13900, WindowsMS: 6000, WaitsFor: []starling.PlanWait{{Text: "an approval"}}, Warnings: []string{"region us does not answer"},
		Users:    map[string]int{starling.OwnUser: 2, "www": 1},
		Switches: []starling.SwitchPlan{{Method: starling.SwitchProxy, Overlap: true, Reason: `switch = "proxy"`, Connections: "new connections are served"}},
	}
}

func commits() []starling.Commit {
	return []starling.Commit{{SHA: newCommit[:12], Author: "ci", At: submittedAt, Subject: "Add a cart"}}
}

func pastDeployments() []starling.HistoryEntry {
	approval := &starling.Approval{By: "token:lead", At: after(time.Minute), Plan: newArtifact}
	all := []starling.HistoryEntry{
		{ID: "d-5", Phase: starling.PhaseSucceeded, Order: starling.OrderRestart, Artifact: oldArtifact, Release: 11, RevertedBy: "d-6", Actor: "token:ops", CreatedAt: submittedAt},
		{ID: "d-4", Phase: starling.PhaseSucceeded, RollbackOf: "d-1", Artifact: oldArtifact, Release: 10, Actor: "token:ops", CreatedAt: submittedAt,
			Approval: &starling.Approval{By: "token:ops", At: submittedAt, Emergency: "checkout is down"}},
		{ID: "d-3", Phase: starling.PhaseFailed, Ref: "main", SHA: newCommit, Actor: "webhook:github", From: &starling.Origin{}, CreatedAt: submittedAt, Reason: startFailure},
		{ID: "d-2", Phase: starling.PhaseCancelled, Image: "registry.example/shop:2", ImageDigest: newArtifact, Actor: "token:ci", CreatedAt: submittedAt},
		{ID: "d-1", Phase: starling.PhaseSucceeded, SHA: newCommit, Release: 7, Actor: "token:ci", From: &starling.Origin{Addr: "192.0.2.9", Agent: "starling"},
			CreatedAt: submittedAt, Approval: approval, Changes: envChange, Promotion: &starling.Promotion{Environment: "staging", Release: 3},
			Commits: &starling.CommitLog{Since: oldCommit, Commits: commits(), Omitted: 2, Removed: 1, Problem: "the history is shallow"}},
	}
	for i, e := range all {
		all[i].Standing = (&starling.Deployment{Reason: e.Reason, RevertedBy: e.RevertedBy}).Standing().Brief()
	}
	return all
}

func withProblems(c *starling.AppCensus, problems ...starling.CensusProblem) *starling.AppCensus {
	for _, p := range problems {
		c.Problems, c.ProblemDetails = append(c.Problems, p.Text), append(c.ProblemDetails, p)
	}
	return c
}
