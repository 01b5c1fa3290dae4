package cells

import (
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestLiveTargetsAreLikelyHoldersIfTheirCellReportsTheArtifact(t *testing.T) {
	g, earlier := activeGoal("web", 1), starling.DigestOf([]byte("earlier"))
	staged, kept := reportOn(g, starling.Counts{Staged: 1}), reportOn(g, starling.Counts{})
	kept.Held = map[string]int{earlier.String(): 1}
	live := []string{"a0", "a4", "a5"}
	likely, possible := Holders{Reported: true, Likely: live}, Holders{Possible: live}
	for name, c := range map[string]struct {
		report   rpc.CellApp
		artifact starling.Digest
		want     Holders
	}{
		"the goal's, staged":     {staged, g.Artifact, likely},
		"the goal's, not staged": {kept, g.Artifact, possible},
		"an earlier one, kept":   {kept, earlier, likely},
		"an earlier one, gone":   {staged, earlier, possible},
		"no report on the app":   {rpc.CellApp{App: "api"}, g.Artifact, possible},
	} {
		var got Holders
		newMixedRegion(t, c.report).board.AddHolders(&got, g, c.artifact, []string{"name != a1", "(("})
		equal(t, name, got, c.want)
	}
}
