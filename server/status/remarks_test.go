package status_test

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestRemarksAreShownAndDecideNothing(t *testing.T) {
	b := servertest.OneRegion(t, 50)
	machines := servertest.Names(servertest.MachineNodes("us", 50))
	term := servertest.ToStaging(t, b, nil)
	b.Report(term, "web", starling.MachineStaged, machines...)
	b.Look(term)
	progressWith := func(remark starling.Remark) starling.DeploymentProgress {
		for _, m := range machines {
			b.Say(term, starling.MachineReport{Node: m, App: "web", State: starling.MachineActivating, Remark: remark})
		}
		b.Clock.Advance(time.Second)
		b.Look(term)
		all, _ := term.State.ProgressSince(b.FSM.View(), 0, b.Clock.Now())
		return all[0]
	}
	progressWith(starling.Remark{})
	p := progressWith(starling.Remark{Cause: starling.CauseCheckPending, Text: "answered 503" + strings.Repeat("x", 5000)})
	if len(p.Remarks) != 1 || p.Remarks[0].Machines != 50 || len(p.Remarks[0].Text) > starling.MaxRemarkBytes {
		t.Errorf("remarks: %+v", p.Remarks)
	}
	if p.Phase != starling.PhaseRollingOut || p.Machines.Failed+len(p.Ailments) > 0 {
		t.Errorf("a remark counts as a failure: %+v", p)
	}
	var why starling.Why
	term.State.Explain(b.FSM.View(), b.Deployment("d1"), &why, b.Clock.Now())
	servertest.Contains(t, why.Answer[0], "and 49 more: answered 503")
	servertest.Contains(t, why.Waits[0].Detail, "and 49 more: answered 503")
	if p = progressWith(starling.Remark{}); len(p.Remarks) > 0 {
		t.Errorf("withdrawn remarks remain: %+v", p.Remarks)
	}
}
