package view

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

var buildExpiry = time.Date(2100, 1, 2, 13, 4, 5, 0, time.FixedZone("", 3600))

func TestBuildRows(t *testing.T) {
	wantRows(t, piped.Table(BuildColumns, func(row func(...any)) {
		for _, b := range []starling.BuildStatus{
			{ID: "b-1", State: "queued"},
			{ID: "b-2", State: "ready", SHA: shaA, Ref: "main", ReadyIn: []string{"eu", "us"}, Machines: 1, ExpiresAt: buildExpiry, Artifact: digestA},
			{ID: "b-3", State: "building", SHA: shaA, Ref: shaA, Held: 2, Machines: 3},
			{ID: "b-4", State: "building", SHA: shaA, Image: "nginx"},
		} {
			row(BuildRow(&b)...)
		}
	}), "ID|STATE|SOURCE|READY IN|MACHINES|EXPIRES|ARTIFACT", "b-1|queued|-|-|-|-|-", "b-2|ready|0123456789ab main|eu,us|0/1|2100-01-02T12:04Z|"+digestA.String(),
		"b-3|building|0123456789ab|-|2/3|-|-", "b-4|building|nginx|-|-|-|-")
}

func TestResultOfABuildSaysWhereItIsAndForHowLong(t *testing.T) {
	const (
		ready   = "  artifact aa0000000000 (2.0 kB) is ready in eu\n  unreachable regions, which fetch it when they return: us"
		expires = "  it expires at 2100-01-02T12:04Z unless it is deployed"
	)
	d := &starling.Deployment{
		ID: "b-1", Phase: starling.PhaseSucceeded, Artifact: digestA, Bytes: starling.Bytes{Artifact: 2000}, BuildOnly: &starling.BuildOnly{},
		Regions: []starling.Placing{{Name: "eu", Placed: true}, {Name: "us"}}, SkippedRegions: []string{"us"}, Machines: starling.Counts{Target: 3, Staged: 2},
	}
	wantLines(t, piped.Result(d, noon), "build b-1 succeeded in 0s", ready)
	d.BuildOnly.ExpiresAt = buildExpiry
	wantLines(t, buildLines(d), ready, expires)
	d.BuildOnly.Stage = true
	wantLines(t, buildLines(d), ready, "  staged: 2 of 3 machines hold it", expires)
	d.Phase = starling.PhaseCancelled
	wantLines(t, buildLines(d), ready)
}

func TestOutOfOrderWarningAddressesEitherSubmitter(t *testing.T) {
	found := []starling.OutOfOrder{{Older: starling.DeployedCommit{Deployment: "d-2", Commit: shaA}, Newer: starling.DeployedCommit{Deployment: "d-1", Commit: shaB}}}
	for id, want := range map[string]string{
		"d-2": "commit 0123456789ab is older than commit fedcba987654 of the earlier deployment d-1",
		"d-1": "the later deployment d-2 is of commit 0123456789ab, which is older than fedcba987654",
	} {
		wantLines(t, OutOfOrderWarnings(&starling.Deployment{ID: id, App: "web"}, found), "warning: app web goes back: "+want+"; `starling deploy --forward-only` refuses that")
	}
}
