package appstate_test

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// stage offers the artifact of a past or future generation.
func (m *machine) stage(sequence uint64) starling.Digest {
	g := &starling.Goal{App: starling.StagingName("shop"), Generation: starling.Generation{Sequence: sequence}, Artifact: starling.Digest{0: byte(sequence)}}
	m.step(appstate.StagingOffered{Goal: g, Index: 2, Standing: m.told})
	m.step(appstate.StagingAllowed(true))
	return g.Artifact
}

func changeStaging(m *machine) {
	if m.state == nil || m.accepted == nil {
		return
	}
	if m.oneIn(2) {
		m.stage(m.servers.goal.Generation.Sequence + pick[uint64](m, 0, 1, 2, 99))
	} else {
		m.step(pick[appstate.Event](m, appstate.StagingOffered{Index: 2}, appstate.StagingAllowed(false), appstate.SpaceNeeded{}))
	}
}

func TestStagedBuildGivesWay(t *testing.T) {
	m := newMachine(1, map[string]int{})
	m.stable = true
	m.servers.deploy(sound, "web")
	m.settle()
	staged := m.stage(50)
	m.servers.deploy(sound, "web")
	m.offer(m.servers.feed())
	if e, task := pending[appstate.Download](m); e.Goal.Artifact != staged || !task.cancelled {
		t.Error("a deployment waits for the staged build")
	}
	m.step(appstate.StagingAllowed(false))
	if m.settle(); m.files[staged] {
		t.Error("staging did not pause")
	}
	m.step(appstate.StagingAllowed(true))
	m.step(appstate.StagingOffered{Index: 1})
	m.step(appstate.StagingOffered{Index: 3, Standing: appstate.Standing{Cordoned: true}})
	if m.settle(); !m.files[staged] {
		t.Error("staging did not resume, or ended by an outdated feed or during a cordon")
	}
	m.step(appstate.SpaceNeeded{})
	m.stage(50)
	if report, _ := m.state.StagingStatus(); !m.removes(staged) || report.Fault != starling.FaultDiskFull {
		t.Errorf("with a full disk: %+v", report)
	}
	if m.settle(); !m.files[staged] || m.violation != "" {
		t.Errorf("not staged again once there is space; violation %q", m.violation)
	}
}

func build(n byte, changes ...func(*starling.Goal)) *starling.Goal {
	g := goal(n, n, 0, changes...)
	g.App = starling.StagingName("web")
	return g
}

var buildOffered = appstate.StagingOffered{Goal: build(5), Index: 7}

// staging returns a machine that runs the first release, and downloads build 5.
func staging(t *testing.T) *script {
	s := serving(t, goal(1, 1, 0))
	s.send(appstate.StagingAllowed(true))
	s.expect(buildOffered, "download 5")
	return s
}

// reportsBuild checks the report on build 5.
func (s *script) reportsBuild(state starling.MachineState, reason string, fault starling.NodeFault) {
	s.t.Helper()
	got, ok := s.StagingStatus()
	same(s.t, "has a report", ok, true)
	same(s.t, "report", got, starling.MachineReport{
		Node: "m1", App: starling.StagingName("web"), Generation: build(5).Generation, RankLimits: true, State: state, Reason: reason, Fault: fault,
	})
}

func TestBuildIsStagedWithoutAGoal(t *testing.T) {
	s := newScript(t, appstate.NewRecord())
	s.Observe(appstate.Observation{Download: errDiskFull})
	s.ignores(appstate.StagingOffered{Index: 6})
	_, reported := s.StagingStatus()
	same(t, "stages or reports at first", s.OnlyStages() || reported, false)

	s.expect(buildOffered, "")
	same(t, "only stages", s.OnlyStages(), true)
	same(t, "missing", s.MissingStaged(), build(5))
	s.reportsBuild(starling.MachineFetching, "", "")
	s.ignores(appstate.SpaceNeeded{})

	s.expect(appstate.StagingAllowed(true), "download 5")
	s.ignores(appstate.StagingAllowed(true))
	s.reportsBuild(starling.MachineFetching, "write chunk: no space", starling.FaultDiskFull)

	began := s.now
	s.expect(appstate.StagingAllowed(false), "canceldownload")
	s.expect(appstate.DownloadEnded{}, "")
	s.now = s.now.Add(time.Minute)
	s.expect(appstate.StagingAllowed(true), "download 5")
	s.send(appstate.Downloaded{}, appstate.DownloadEnded{})
	same(t, "releases", s.saved.Releases, []appstate.ReleaseRecord{{Artifact: starling.Digest{5}, Complete: true, UsedAt: began, Unused: true}})
	s.reportsBuild(starling.MachineStaged, "", "")

	s.expect(appstate.StagingOffered{Index: 8}, "remove 5")
	same(t, "only stages at last", s.OnlyStages(), false)
}

func TestWhichOffersReplaceAStagedBuild(t *testing.T) {
	old := &appstate.StagedBuild{Goal: build(5), Index: 7, Failure: "corrupt"}
	for name, c := range map[string]struct {
		offer    appstate.StagingOffered
		concerns bool
		want     *appstate.StagedBuild
	}{
		"a newer feed":       {appstate.StagingOffered{Goal: build(6), Index: 8}, true, &appstate.StagedBuild{Goal: build(6), Index: 8}},
		"the same feed":      {appstate.StagingOffered{Goal: build(6), Index: 7}, true, &appstate.StagedBuild{Goal: build(6), Index: 7}},
		"an older feed":      {appstate.StagingOffered{Goal: build(6), Index: 6}, true, old},
		"the same build":     {appstate.StagingOffered{Goal: build(5), Index: 8}, true, old},
		"no longer a target": {appstate.StagingOffered{Goal: build(5, asStop), Index: 8}, false, nil},
		"no build":           {appstate.StagingOffered{Index: 8}, false, nil},
		"a drain":            {appstate.StagingOffered{Goal: build(6), Index: 8, Standing: appstate.Standing{Drained: true}}, false, nil},
		"a cordon":           {appstate.StagingOffered{Goal: build(6), Index: 8, Standing: appstate.Standing{Cordoned: true}}, false, old},
	} {
		s := newScript(t, appstate.Record{Staged: old})
		s.send(c.offer)
		same(t, name, s.saved.Staged, c.want)
		same(t, name+" has effects", len(s.effects) > 0, c.want != old)
		same(t, name+" concerns the machine", c.offer.Concerns(new(starling.Node)), c.concerns)
	}
}

func TestStagedBuildHasOneEntryAmongTheReleases(t *testing.T) {
	other := appstate.ReleaseRecord{Artifact: starling.Digest{4}, Unused: true}
	s := newScript(t, appstate.Record{Goal: goal(1, 0, 4), Staged: &appstate.StagedBuild{Goal: build(5)}, Releases: []appstate.ReleaseRecord{{Artifact: starling.Digest{5}}, other}})
	s.expect(appstate.Reconcile{}, "")
	s.expect(appstate.StagingAllowed(true), "download 5")
	same(t, "releases", s.saved.Releases, []appstate.ReleaseRecord{other, {Artifact: starling.Digest{5}, UsedAt: s.now, Unused: true}})
}

func TestDeploymentTakesOverTheDownloadOfItsBuild(t *testing.T) {
	s := staging(t)
	s.Observe(appstate.Observation{Health: appstate.Up, Download: errDiskFull})
	flags := func() [3]bool { return [3]bool{s.DownloadsStaged(), s.NeedsSpace(), s.OnlyStages()} }
	same(t, "before the deployment", flags(), [3]bool{true, false, false})
	s.now = s.now.Add(time.Minute)
	s.expect(offer(goal(2, 5, 1)), "")
	same(t, "during the deployment", flags(), [3]bool{false, true, false})
	s.expect(appstate.Downloaded{}, "activate 5")
	same(t, "its entry", s.saved.Releases[0], appstate.ReleaseRecord{Artifact: starling.Digest{5}, Complete: true, UsedAt: s.now})
	s.ignores(appstate.SpaceNeeded{})
}

func TestOtherWorkNeedsSpaceWhateverIsStaged(t *testing.T) {
	for _, stages := range []bool{false, true} {
		s := newScript(t, appstate.NewRecord(), 1)
		s.send(offer(goal(1, 1, 0)), appstate.StagingAllowed(stages), buildOffered)
		same(t, "before the activation fails", s.NeedsSpace(), false)
		s.send(appstate.Switched{Problem: errDiskFull})
		same(t, "afterwards", s.NeedsSpace(), true)
	}
}

func TestFailedDownloadEndsOnlyItsOwnPurpose(t *testing.T) {
	corrupt := appstate.Downloaded{Problem: &appstate.Problem{Text: "corrupt"}}
	s := staging(t)
	s.send(corrupt)
	same(t, "log", emitted[appstate.Log](s), appstate.Log{
		Level: appstate.Warning, Message: "giving up a staged build", Args: []any{"artifact", starling.Digest{5}.Short(), "reason", "corrupt"},
	})
	s.expect(appstate.DownloadEnded{}, "remove 5")
	s.send(appstate.Removed{Artifact: starling.Digest{5}})
	same(t, "an hour later", s.tickAfter(time.Hour), "")
	s.ignores(appstate.SpaceNeeded{})
	s.reportsBuild(starling.MachineFailed, "corrupt", "")
	same(t, "the goal", s.report().State, starling.MachineHealthy)

	s = staging(t)
	s.expect(offer(goal(2, 2, 1)), "canceldownload")
	s.expect(appstate.DownloadEnded{}, "download 2")
	same(t, "the goal's entry", s.saved.Releases[0], appstate.ReleaseRecord{Artifact: starling.Digest{2}, UsedAt: s.now})
	s.send(corrupt)
	same(t, "downloads the build", s.DownloadsStaged(), false)
	s.expect(appstate.DownloadEnded{}, "download 5")
}

func TestBuildThatLackedSpaceIsRetriedAfterFiveMinutes(t *testing.T) {
	s := staging(t)
	s.send(appstate.Downloaded{}, appstate.DownloadEnded{})
	s.expect(appstate.SpaceNeeded{}, "remove 5")
	s.send(appstate.Removed{Artifact: starling.Digest{5}})
	s.reportsBuild(starling.MachineFailed, "too little disk space for the staged build", starling.FaultDiskFull)
	same(t, "too early", s.tickAfter(5*time.Minute-1), "")
	s.Observe(appstate.Observation{Health: appstate.Up, Disk: starling.FaultDiskFull})
	same(t, "with a full disk", s.tickAfter(1), "")
	s.Observe(appstate.Observation{Health: appstate.Up})
	same(t, "with space", s.tickAfter(0), "download 5")
	same(t, "record", s.saved.Staged, &appstate.StagedBuild{Goal: build(5), Index: 7})

	s = newScript(t, appstate.Record{Staged: &appstate.StagedBuild{Goal: build(5), Failure: "no space", RetryAt: s.now}})
	s.tickAfter(time.Hour)
	same(t, "without a download", s.saved.Staged, &appstate.StagedBuild{Goal: build(5)})
}

func TestDeletionEndsStaging(t *testing.T) {
	s := staging(t)
	s.expect(offer(goal(2, 0, 0, asDeletion)), "canceldownload, stop")
	s.expect(appstate.DownloadEnded{}, "remove 5")
}

func TestSuspendedAppStagesAndRemovesNothing(t *testing.T) {
	s := newScript(t, appstate.Record{Staged: &appstate.StagedBuild{Goal: build(5)}}, 4)
	s.send(appstate.LoadFailed{Reason: "unreadable"})
	s.expect(appstate.StagingAllowed(true), "")
	same(t, "missing", s.MissingStaged(), nil)
	s.reportsBuild(starling.MachineFailed, "unreadable", "")
}

func TestNothingIsDownloadedDuringAVerification(t *testing.T) {
	s := newScript(t, appstate.NewRecord())
	s.expect(offer(goal(1, 1, 0, func(g *starling.Goal) { g.Deploy.Provenance = new(starling.ProvenanceDemand) })), "")
	s.expect(appstate.Verified{}, "download 1")
}
