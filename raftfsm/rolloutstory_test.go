package raftfsm

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// A story is a list of words that happen to app web. Its deployments are named d1, d2 and so on, in the order of submission.

// playAtLevel plays a story as entries of a stored log.
func playAtLevel(t *testing.T, level int, story string, otherRegions ...string) *wayBack {
	t.Helper()
	w := newStoredWayBack(t, level)
	w.regions = otherRegions
	return w.play(t, story)
}

// leave extends step by settings, events, and further submissions: the orders "stop", "start" and "restart", and deployments
// that remain unfinished, such as "v3:queued" or "restart:canary".
func (w *wayBack) leave(word string) error {
	key, value, _ := strings.Cut(word, "=")
	if w.changesDeployment(key, value) || w.changesCluster(key, value) || w.changesSetting(key, value) {
		return nil
	}
	if s, ok := w.preemptionOf(key, value); ok {
		_, err := w.submit(s)
		return err
	}
	name, state, unfinished := strings.Cut(word, ":")
	s := Submit{Artifact: digestOf(name)}
	switch {
	case name == "stop", name == "start", name == "restart":
		s = Submit{Order: starling.Order(name)}
	case !unfinished:
		return w.step(word)
	case name == "back":
		s = Submit{Rollback: true, Stepwise: true}
	case state == "hook":
		w.apply(func(d *starling.DeploySpec) { d.Hooks.Region = &starling.OnceHooks{Pre: []string{"migrate"}} })
	case state == "building":
		w.changeWeb(func(a *starling.App) { a.Source, a.Build = buildable("web").Source, buildable("web").Build })
		s = Submit{SHA: commitNumber(w.n)}
	}
	id, err := w.submit(s)
	if err != nil {
		return err
	}
	switch state {
	case "paused":
		w.do(TypePause, Pause{ID: id, Paused: true})
	case "building":
		w.do(TypeJobLease, JobLease{Worker: "w/0"})
	case "fetching":
		w.do(TypeStart, Start{ID: id})
	case "awaiting":
		w.toStaging(id)
		w.do(TypeAdvance, Advance{ID: id, From: starling.PhaseStaging, To: starling.PhaseAwaitingApproval})
	case "canary", "hook":
		w.rollOut(id)
	case "":
		w.rollOut(id)
		w.succeed(id)
	}
	return nil
}

// preemptionOf returns the submission of a word that starts a rollback or a stop at once.
func (w *wayBack) preemptionOf(key, value string) (Submit, bool) {
	s := Submit{Rollback: true, Stepwise: true, Preempt: true}
	switch key {
	case "now":
	case "to": // a release number
		s.RollbackTo = uint64(value[0] - '0')
	case "skip-hooks":
		s.SkipHooks = true
	case "watch-fails": // the automatic rollback of level 9
		s.Revert = &Revert{Deployment: w.fsm.View().ActivatedDeployment("web"), Reason: "errors"}
	case "stop-now":
		s = Submit{Order: starling.OrderStop, StopNow: true}
	default:
		return s, false
	}
	return s, true
}

// changesSetting plays the words that change the app's spec.
func (w *wayBack) changesSetting(key, value string) bool {
	d, migrate := w.web().Deploy, []string{"migrate"}
	switch s := &d.Strategy; key {
	case "capped":
		s.MaxUnavailable = "2"
	case "no-revert":
		s.AutoRevert = false
	case "waves":
		s.Waves = []string{"50%", "100%"}
	case "two-approvers":
		s.Approval, s.Approvers = true, &starling.Approvers{Count: 2}
	case "watched": // for a minute
		watchReleases(&d)
	case "longer-watch":
		s.Traffic = &starling.TrafficAnalysis{Watch: starling.Duration(2 * time.Minute)}
	case "no-watch":
		s.Traffic = &starling.TrafficAnalysis{}
	case "no-traffic":
		s.Traffic = nil
	case "machine-hook":
		d.Hooks.Pre = migrate
	case "pre-hook":
		d.Hooks.Deployment = &starling.OnceHooks{Pre: migrate}
	case "post-hook":
		d.Hooks.Deployment = &starling.OnceHooks{Post: migrate}
	case "region-hook":
		d.Hooks.Region = &starling.OnceHooks{Pre: migrate}
	case "region-hooks":
		d.Hooks.Region = &starling.OnceHooks{Pre: migrate, Post: migrate}
	case "in":
		d.Targets = "region == " + value
	case "worker-on":
		d.Processes = map[string]starling.Process{"worker": {Run: []string{"work"}, Targets: "name == " + value}}
	case "secret": // each time with a new value
		w.do(TypeSecretSet, SecretSet{App: "web", Name: "KEY", Sealed: []byte("sealed")})
		d.Run, d.Secrets = []string{"serve"}, []string{"KEY"}
	default:
		return false
	}
	w.apply(func(spec *starling.DeploySpec) { *spec = d })
	return true
}

// changesCluster plays the words about time, records, regions and the newest release.
func (w *wayBack) changesCluster(key, value string) bool {
	know := func(region string) { w.do(TypeRegionUpsert, RegionUpsert{Region: Region{Name: region}}) }
	lose := func(region string) {
		know(region)
		w.do(TypeTakeover, Takeover{From: region, Epoch: w.fsm.View().NextEpoch(region)})
	}
	switch key {
	case "30s":
		w.clock = w.clock.Add(30 * time.Second)
	case "60s":
		w.clock = w.clock.Add(time.Minute)
	case "archive":
		w.archiveJobs(value)
	case "delete":
		w.do(TypeArtifactDelete, ArtifactDelete{Artifact: digestOf(value), Force: true})
	case "lose":
		lose(value)
	case "remove":
		know(value)
		w.do(TypeRegionRemove, RegionRemove{Name: value})
	case "moving":
		know("west")
		w.do(TypeAppLeave, AppLeave{App: "web", To: "west"})
	case "mirrored", "takeover": // the story continues in west
		east := w.fsm.View()
		w.driver = &driver{t: w.t, fsm: New("west"), clock: w.clock, storedLevel: w.storedLevel}
		know("east")
		if w.follow("east", east); key == "takeover" {
			lose("east")
		}
	case "app-unknown": // as in a region that has received its other records first
		w.edit(func(t *tx) { drop(t, tableApps, get[starling.App](t.reader, tableApps, byID, strKey("web"))) })
	case "fails":
		w.answerFailure()
	case "give-up":
		g, _ := w.fsm.View().Goal("web")
		w.do(TypeUnhealthy, Unhealthy{App: "web", Generation: g.Generation, Reason: "hopeless", GiveUp: true})
	default:
		return false
	}
	return true
}

// changesDeployment plays the words about the deployment that is under way, or else goes next. "d3>d2" lets d3 pass d2.
func (w *wayBack) changesDeployment(key, value string) bool {
	if urgent, held, ok := strings.Cut(key, ">"); ok {
		w.do(TypePass, Pass{ID: held, Phase: w.job(held).Phase, By: urgent, Hold: "frozen"})
		return true
	}
	active := w.fsm.View().ActiveOf("web")
	if len(active) == 0 {
		return false
	}
	id := active[0].ID
	failFor := func(cause starling.Cause) {
		w.do(TypeFinish, Finish{ID: id, Phase: starling.PhaseFailed, Cause: cause, Counts: active[0].Machines})
	}
	switch key {
	case "built": // of the named deployment, as v4
		w.do(TypeJobComplete, JobComplete{ID: value, Lease: w.job(value).Lease, Artifact: starling.Artifact{Digest: digestOf("v4")}})
	case "roll-out":
		w.rollOut(id)
	case "healthy":
		w.do(TypeCheckpoint, Checkpoint{ID: id, Counts: starling.Counts{Healthy: 1}})
	case "hook", "hook-fails":
		w.endNextHook(id, key == "hook-fails")
	case "drop":
		w.do(TypeHookDrop, HookDrop{ID: id, Hook: "pre.region." + value})
	case "skip":
		w.do(TypeRegionSkip, RegionSkip{ID: id, Region: value})
	case "rejoin":
		w.do(TypeRegionRejoin, RegionRejoin{ID: id, Region: value})
	case "pause":
		w.do(TypePause, Pause{ID: id, Paused: true})
	case "ignore-metrics":
		w.do(TypeIgnoreMetrics, IgnoreMetrics{ID: id, Reason: "known"})
	case "done":
		w.succeed(id)
	case "cancel": // optionally of a named deployment
		w.do(TypeFinish, Finish{ID: cmp.Or(value, id), Phase: starling.PhaseCancelled})
	case "abort": // a failure that says nothing about the release, such as a missed deadline
		failFor("")
	case "user-aborts":
		failFor(starling.CauseAborted)
	case "crash":
		failFor(starling.CauseCrashed)
	default:
		return false
	}
	return true
}
