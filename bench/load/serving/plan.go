package serving

import (
	"math/rand/v2"
	"time"

	"github.com/starlingdeploy/starling/bench/load/testapp"
)

// MachinesPerApp is the number of machines on which most apps begin.
const MachinesPerApp = 3

const (
	stopFirstEvery = 3  // apps
	fleetWideEvery = 20 // apps

	maxStopFirstRate = 10 // requests per second
)

// Random streams. Those from 0 up belong to the apps' operators.
const (
	streamChurn = -1 - iota
	streamCrashes
	streamElections
)

// moment says when an operator rolls a step back.
type moment int

const (
	never moment = iota
	duringRollout
	afterEnd // during the watch of a good release, or the revert of a bad one
)

// step is a new release, or a restart.
type step struct {
	restart  bool
	defect   testapp.Defect
	rollback moment
}

func stopsFirst(app int) bool { return app%stopFirstEvery == 0 }

// requestRate saves CPU on the apps that stop first, whose waves do not wait for traffic.
func requestRate(app, full int) int {
	if stopsFirst(app) {
		return min(full, maxStopFirstRate)
	}
	return full
}

// stepOf returns an app's nth step. Each app begins at another place of the mix, so that a short run has every kind.
func stepOf(app, n int) step {
	mix := []step{
		{rollback: afterEnd}, {}, {defect: testapp.Errors, rollback: afterEnd}, {rollback: duringRollout},
		{}, {defect: testapp.Crashes}, {restart: true}, {},
		{defect: testapp.Exits, rollback: afterEnd}, {}, {}, {},
		{rollback: duringRollout}, {}, {}, {defect: testapp.LacksAssets}, {}, {}, {}, {},
	}
	s := mix[(app+n)%len(mix)]
	if s.defect == testapp.Errors && stopsFirst(app) {
		s.defect = testapp.Crashes // without the proxy, Starling does not see requests
	}
	return s
}

func (s step) deployments() int64 {
	if s.rollback == never {
		return 1
	}
	return 2
}

// place returns an app's machines, starting with one of its home. Each joiner gets half of its region's apps.
func place(app int, present, joiners []*machine) (chosen []*machine) {
	first := app + app/len(present) // so that the apps that stop first do not share their machines
	everywhere, home := (app+1)%fleetWideEvery == fleetWideEvery/2, present[first%len(present)].Region
	for i := range present {
		if m := present[(first+i)%len(present)]; everywhere || m.Region == home && len(chosen) < MachinesPerApp {
			chosen = append(chosen, m)
		}
	}
	for i, m := range joiners {
		if everywhere || m.Region == home && (app/stopFirstEvery+i)%2 == 0 {
			chosen = append(chosen, m)
		}
	}
	return chosen
}

func upTo(r *rand.Rand, most time.Duration) time.Duration {
	return time.Duration(r.Float64() * float64(most))
}
