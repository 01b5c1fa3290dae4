package deploycmd

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestPlanReadsWell(t *testing.T) {
	p := &starling.Plan{
		App: "web", SHA: strings.Repeat("ab", 20), Change: true, Revision: 7, ID: starling.DigestOf([]byte("plan")),
		Previous: starling.PlanRelease{Artifact: starling.DigestOf([]byte("v1")), Generation: starling.Generation{Epoch: 1, Sequence: 4}},
		Regions:  []starling.PlanRegion{{Name: "eu", Machines: -1}, {Name: "us", Machines: 40, Absent: 1, Held: 12, Placed: true}},
		Strategy: starling.Strategy{Gate: starling.GateAllRegions, Waves: []string{"1%", "100%"}, Bake: starling.Duration(30 * time.Second), MaxFailed: "1%"},
		Bytes:    starling.PlanBytes{Artifact: 33e6, New: 2e6, Estimated: true, Basis: "it is to be built: the median of the app's last 10"},
		Stages:   []starling.StageEstimate{{Stage: starling.StageBuild, MS: 90_000, Of: 10, Basis: "app"}, {Stage: starling.StageRollout, Basis: "none"}},
		TotalMS:  90_000,
		Changes:  []starling.FieldChange{{Field: "deploy.keep", Old: "3", New: "5"}, {Field: "deploy.health.tcp", New: `"127.0.0.1:80"`}},
		WaitsFor: []starling.PlanWait{{Kind: starling.WaitApproval, Text: "somebody with the role approver must approve it"}},
	}
	testenv.WantLines(t, view.Style{}.Plan(p), "web: commit abababababab, to be built; replaces release 4", "new on each machine 2.0 MB (it is to be built", "hash: sha256:",
		"eu no answer - - false", "us 40 1 12 true", "build 1m30s the app's last 10", "rollout 0s no data", "total 1m30s",
		"deploy.keep: 3 → 5", `deploy.health.tcp: (not set) → "127.0.0.1:80"`, "waits for: somebody with the role approver")
	for want, as := range map[string]starling.Plan{
		"runs as: user web": {User: "web", Users: map[string]int{"root": 2}},
		"runs as: a dedicated unprivileged user (machines: 1), user root (machines: 2)": {Users: map[string]int{"root": 2, starling.OwnUser: 1}},
		"runs as: the app's own user":                                       {},
	} {
		testenv.WantLines(t, view.Style{}.Plan(&as), want)
	}
	asked := func(answer string) error {
		var seen strings.Builder
		err := confirmPlan(&seen, strings.NewReader(answer), p)
		testenv.WantLines(t, seen.String(), "hash: sha256:", "roll out? [y/N]")
		return err
	}
	if err := asked("y\n"); err != nil {
		t.Error(err)
	}
	for _, no := range []string{"\n", "", "no\n", "maybe\n"} {
		if err := asked(no); exit.Code(err) != exit.Cancelled {
			t.Errorf("answer %q: %v", no, err)
		}
	}
}
