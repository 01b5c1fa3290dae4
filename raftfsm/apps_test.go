package raftfsm

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestHostNamesKeepTheTimeOfTheirFirstClaim(t *testing.T) {
	d := newDriver(t)
	empty := snapshotOf(t, d.fsm)
	claim := func(hosts ...string) map[string]time.Time {
		app := starling.App{Name: "web", Deploy: starling.DeploySpec{Run: []string{"serve"}, Port: 8080, Hosts: hosts}}
		app.HostsAt = map[string]time.Time{"a.example": epoch.Add(-time.Hour), "b.example": epoch.Add(-time.Hour)} // clients cannot backdate a claim
		return d.do(TypeAppApply, AppApply{App: app}).App.HostsAt
	}
	first, second, fourth := epoch.Add(time.Millisecond), epoch.Add(2*time.Millisecond), epoch.Add(4*time.Millisecond)
	wantEqual(t, "a new app", claim("a.example"), map[string]time.Time{"a.example": first})
	wantEqual(t, "another name", claim("a.example", "b.example"), map[string]time.Time{"a.example": first, "b.example": second})
	wantEqual(t, "no names", claim(), nil)
	wantEqual(t, "a name again", claim("a.example"), map[string]time.Time{"a.example": fourth})

	d.release("web", "r1", starling.PhaseSucceeded)
	g := *goalOf(t, d, "web")
	g.Deploy.Hosts = []string{"a.example"}
	d.goOn(empty, New("east").View())
	backup := readBackup(t, withFeed(t, snapshotOf(t, d.fsm), []*starling.Goal{&g}))
	stub, _ := backup.App("web")
	wantEqual(t, "an app restored from a feed", stub.HostsAt, map[string]time.Time{"a.example": backup.meta.Clock})
}

func TestWavesCountMachinesFromLevel5(t *testing.T) {
	app := starling.App{Name: "web", Deploy: starling.DeploySpec{Strategy: starling.Strategy{Waves: []string{"1", "100%"}}}}
	for level, refused := range map[int]bool{4: true, 5: false} {
		d := newDriver(t)
		d.storedLevel = level
		wantEqual(t, "refused", starling.IsInvalid(d.attempt(TypeAppApply, AppApply{App: app})), refused)
	}
}

func TestAnAppWithEarlierDefaultsMayHaveAWatchWithoutTheProxy(t *testing.T) {
	app := starling.App{Name: "jobs", Deploy: starling.DeploySpec{Run: []string{"./jobs"}, RecordedDefaults: 4}}
	app.Deploy.Strategy.Traffic, app.Deploy.Strategy.AutoRevert = &starling.TrafficAnalysis{Watch: starling.Duration(time.Minute)}, true
	wantError(t, "apply", newDriver(t).attempt(TypeAppApply, AppApply{App: app}), nil)
}
