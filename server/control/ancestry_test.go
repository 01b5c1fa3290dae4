package control

import (
	"fmt"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestCommitsBetweenEnvironments(t *testing.T) {
	a := Ancestry{}
	built := func(since, commits string, omitted int) { // a commit is a letter
		l := &starling.CommitLog{Since: since, Omitted: omitted}
		for _, c := range commits {
			l.Commits = append(l.Commits, starling.Commit{SHA: string(c)})
		}
		a[commits[:1]] = append(a[commits[:1]], l)
	}
	built("a", "cb", 0)
	built("c", "ed", 0)
	built("e", "z", 7)
	built("c", "h", 0) // a hotfix
	built("x", "y", 0) // no repository has such a circle, but a worker may say so
	built("y", "x", 0)
	for pair, want := range map[string]string{"ae": "edcb+0", "be": "edc+0", "cz": "z+9", "ee": "+0", "ea": "", "he": "", "ax": ""} {
		var got strings.Builder
		if l := a.Between(pair[:1], pair[1:]); l != nil {
			for _, c := range l.Commits {
				got.WriteString(c.SHA)
			}
			fmt.Fprint(&got, "+", l.Omitted)
		}
		if got.String() != want {
			t.Errorf("%s: %q, want %q", pair, got.String(), want)
		}
	}
}

func TestRelationWithoutCommits(t *testing.T) {
	release := func(c rune) *starling.Release { return &starling.Release{Artifact: starling.Digest{byte(c)}} }
	for ran, want := range map[string]starling.Relation{"bp": starling.RelationBehind, "apa": starling.RelationAhead, "bcbp": starling.RelationBehind, "ba": starling.RelationApart} {
		var theirs []*starling.Release // newest first
		for _, c := range ran {
			theirs = append(theirs, release(c))
		}
		if got := byReleases(release('p'), theirs); got != want {
			t.Errorf("%s: %s, want %s", ran, got, want)
		}
	}
}

func TestProofNeedsHealthyMachines(t *testing.T) {
	now := starling.Generation{Epoch: 1, Sequence: 2}
	g := &starling.Goal{Generation: now, Deploy: starling.DeploySpec{Strategy: starling.Strategy{MaxFailed: "2"}}}
	for health, proven := range map[rpc.GoalHealth]bool{
		{Generation: now, Targets: 100, Healthy: 98, Unwell: 2}: true,
		{Generation: now, Targets: 100, Healthy: 97, Unwell: 3}: false,
		{Generation: now, Targets: 2, Healthy: 2, Unwell: 2}:    false,
		{Generation: now, Targets: 100}:                         false,
		{Generation: now.Next(), Targets: 100, Healthy: 100}:    false,
	} {
		if why := unhealthyReason(g, map[string]rpc.Readiness{"r1": {Health: health}}); (why == "") != proven {
			t.Errorf("%+v: %q", health, why)
		}
	}
}
