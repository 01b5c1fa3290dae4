package agent

import (
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// drawDuration draws a duration that no server lets through, or that it does.
func drawDuration(t *rapid.T, name string) starling.Duration {
	return starling.Duration(rapid.SampledFrom([]time.Duration{0, 1, -1, -time.Hour, time.Millisecond, 5 * time.Second, math.MaxInt64, math.MinInt64}).Draw(t, name))
}

// drawGoal draws a goal as it might come from a server that has a bug, or is of a later version. What it runs does
// not start: a child would hold up virtual time.
func drawGoal(t *rapid.T, artifacts []starling.Digest) starling.Goal {
	argv := rapid.SampledFrom([][]string{nil, {}, {""}, {"/nowhere"}, {"./own", "x"}, {"\x00"}, {"$NOBODY"}})
	number := rapid.SampledFrom([]int{0, 1, 2, -1, math.MaxInt, math.MinInt})
	g := starling.Goal{Stage: rapid.SampledFrom([]starling.Stage{starling.StageActivate, starling.StageFetch, "", "later"}).Draw(t, "stage"),
		Cutoff: starling.Cutoff(rapid.SampledFrom([]int64{0, 1, int64(starling.CutoffAll)}).Draw(t, "cutoff")), Artifact: rapid.SampledFrom(artifacts).Draw(t, "artifact"),
		Previous: rapid.SampledFrom(artifacts).Draw(t, "previous"), Priority: number.Draw(t, "priority"), Held: rapid.SampledFrom([][]string{nil, {"here"}, {""}}).Draw(t, "held")}
	s := &g.Deploy
	s.Targets = rapid.SampledFrom([]string{"", "role == web", "role == 'db'", "role ==", "((", "role in ()"}).Draw(t, "targets")
	s.Run, s.Keep = argv.Draw(t, "run"), number.Draw(t, "keep")
	s.SystemdUnit = rapid.SampledFrom([]string{"", "", "no.such.service", "\x00"}).Draw(t, "unit")
	s.StopSignal, s.StopTimeout = rapid.SampledFrom([]string{"", "SIGNONE", "9"}).Draw(t, "signal"), drawDuration(t, "stop timeout")
	s.Hooks = starling.Hooks{Pre: argv.Draw(t, "pre-hook"), Post: argv.Draw(t, "post-hook"), Timeout: drawDuration(t, "hook timeout")}
	s.Strategy.MinHealthyTime, s.Deadline = drawDuration(t, "min healthy time"), drawDuration(t, "deadline")
	if rapid.Bool().Draw(t, "restart") {
		s.Restart = &starling.Restart{Mode: "none", Attempts: number.Draw(t, "attempts"), Interval: drawDuration(t, "restart interval"),
			Delay: drawDuration(t, "delay"), MaxDelay: drawDuration(t, "most delay")}
	}
	if rapid.Bool().Draw(t, "logs") {
		s.Logs = &starling.Logs{MaxMB: number.Draw(t, "log size"), Files: number.Draw(t, "log files")}
	}
	if rapid.Bool().Draw(t, "health") {
		s.Health = &starling.Health{HTTP: rapid.SampledFrom([]string{"", "::", "http://127.0.0.1:1/", "$NOBODY"}).Draw(t, "http"),
			TCP: rapid.SampledFrom([]string{"", ":", "127.0.0.1:1"}).Draw(t, "tcp"), Exec: argv.Draw(t, "exec"), Interval: drawDuration(t, "interval"),
			Timeout: drawDuration(t, "timeout"), HealthyAfter: drawDuration(t, "healthy after"), Deadline: drawDuration(t, "health deadline")}
	}
	return g
}

// Whatever goals come for one app, the others run on, nothing panics, and a sound goal sets the app right.
func TestAnyGoalStopsNoOtherApp(t *testing.T) {
	testenv.Integration(t)
	testenv.RapidChecks(t, 10)
	checkAnyGoal(t)
}

func TestAnyGoalStopsNoOtherAppManySeeds(t *testing.T) {
	testenv.Slow(t)
	checkAnyGoal(t)
}

func checkAnyGoal(t *testing.T) {
	store := blobcache.NewMemStore(1 << 30)
	parcels := []parcel{packParcel(t, store, map[string][]byte{"own": noise(1, 100<<10)}), packParcel(t, store, map[string][]byte{"own": noise(2, 100<<10)})}
	artifacts := []starling.Digest{parcels[0].digest, parcels[1].digest, {}, {1}} // the last is nowhere
	rapid.Check(t, func(rt *rapid.T) {
		goals := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) starling.Goal { return drawGoal(t, artifacts) }), 1, 4).Draw(rt, "goals")
		var err error
		bubble.Test(t, func(t *testing.T) {
			d := newSharingDay(t, store, parcels, nil)
			set := func(i int, seq uint64, g starling.Goal) {
				g.App, g.Home, g.Generation, g.Revision, g.Deployment = sharingApps[i], "here", starling.Generation{Epoch: 1, Sequence: seq}, 1, "d"
				d.goals[i] = g
				d.leader.setGoal(g)
			}
			set(1, 1, goal(1, parcels[0].digest))
			set(0, 1, goal(1, parcels[0].digest))
			time.Sleep(10 * time.Second)
			for i, g := range goals {
				set(0, uint64(i+2), g)
				time.Sleep(time.Minute)
			}
			set(0, 100, goal(100, parcels[1].digest))
			set(1, 2, goal(2, parcels[1].digest))
			time.Sleep(3 * time.Minute)
			for _, f := range d.log.take() {
				if strings.Contains(f, "please report this bug") { // the rest is for whoever has sent such goals
					err = errors.Join(err, errors.New(f))
				}
			}
			err = errors.Join(err, d.judge(), d.close())
		})
		if err != nil {
			rt.Fatal(err)
		}
	})
}
