package cells

import (
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func withErrors(app string, errors, requests int64) rpc.CellApp {
	n := starling.TrafficCounts{Requests: requests, Errors: errors}
	return rpc.CellApp{App: app, Traffic: &starling.TrafficReport{Releases: []starling.ReleaseTraffic{{Deployment: "d1", Machines: 1, Total: n, Recent: n}}}}
}

func TestAnAppIsUnhealthyUntilAReportSaysOtherwise(t *testing.T) {
	l := newLeader(t, "a0")
	failed := rpc.CellApp{App: "failed", Counts: starling.Counts{Failed: 1}}
	ailing := rpc.CellApp{App: "ailing", Ailing: &starling.Ailing{Machines: 1}}
	for i, step := range []struct {
		name        string
		onlyChanges bool
		apps        []rpc.CellApp
		gone, want  []string
	}{
		{name: "by machines", apps: []rpc.CellApp{failed, ailing, {App: "well"}}, want: []string{"ailing", "failed"}},
		{name: "by 5% of requests", onlyChanges: true, apps: []rpc.CellApp{withErrors("errors", 50, 1000), withErrors("few", 49, 1000)}, want: []string{"ailing", "errors", "failed"}},
		{name: "recovered or gone", onlyChanges: true, apps: []rpc.CellApp{{App: "ailing"}}, gone: []string{"failed"}, want: []string{"errors"}},
		{name: "missing from a whole report"},
	} {
		r := l.report("a0", step.apps...)
		r.Seq, r.Gone = uint64(i+1), step.gone
		if step.onlyChanges {
			r.Base = r.Seq - 1
		}
		l.record(r)
		equal(t, step.name, l.board.UnhealthyApps([]string{"other"}), append(step.want, "other"))
	}
}

func TestAMachinesProblemIsItsFirstFailureOfACurrentApp(t *testing.T) {
	failure := func(app, machine string) rpc.CellApp {
		return rpc.CellApp{App: app, Counts: starling.Counts{Samples: []starling.FailureSample{{Node: machine, Reason: "exited"}}}}
	}
	ailing := rpc.CellApp{App: "db", Ailing: &starling.Ailing{Machines: 1, Samples: []starling.FailureSample{{Node: "a1", Reason: "timed out"}}}}
	l := newLeader(t, "a0", "a1", "a2", "a3")
	l.hear("a0 a1 a2 a3", failure("api", "a0"), failure("web", "a0"), ailing, failure("deleted", "a2"), failure("web+staged", "a3"))
	got := l.board.Problems(func(app string, _ starling.Generation) bool { return app == "deleted" })
	equal(t, "problems", got, map[string]string{"a0": "api: exited", "a1": "db: timed out"})
}

func TestRequestTotalsKeepThoseOfACellThatNoLongerReportsThem(t *testing.T) {
	l, g := newLeader(t, "a0", "b0"), activeGoal("web", 1)
	total := func() int64 { return l.board.Count(g, l.Now).Traffic.Of("d1").Total.Requests }
	l.hear("a0", withErrors("web", 0, 100))
	l.hear("b0", withErrors("web", 0, 20))
	before := total()
	l.hear("a0", withErrors("web", 0, 103))
	l.hear("b0", rpc.CellApp{App: "web"})
	equal(t, "further requests", total()-before, 3)
}
