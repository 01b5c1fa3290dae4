package controlsim_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// builds run beside the other actions. The model of deployments does not know them, so its checks fail if a build
// delays, cancels or replaces a deployment.
type builds struct {
	rng    *rand.Rand
	serial int
	open   []*buildRequest
}

type buildRequest struct {
	id     string
	commit commit
	at     time.Time
}

// maybeBuild often builds the commit that the next deployment will ask for.
func (s *scenario) maybeBuild() {
	b := &s.builds
	switch choice := b.rng.IntN(8); {
	case choice < 3:
		s.submitBuild(commit{s.serial + 1 + 100*b.rng.IntN(2), 0}, choice > 0)
	case choice == 3 && len(b.open) > 0:
		s.command(raftfsm.TypeFinish, raftfsm.Finish{ID: b.open[0].id, Phase: starling.PhaseCancelled, Reason: "cancel"})
		b.open = b.open[1:]
	}
}

func (s *scenario) submitBuild(c commit, stage bool) {
	s.builds.serial++
	s.commits[artifactOf(c.sha())] = c
	sub := raftfsm.Submit{ID: fmt.Sprint("d-build-", s.builds.serial), App: appName, SHA: c.sha(), BuildOnly: &starling.BuildOnly{Stage: stage}, Supersede: true}
	for _, r := range s.regions {
		sub.Regions = append(sub.Regions, r.name)
	}
	s.logf("build %s of %v, stage %t %s", sub.ID, c, stage, s.situation())
	s.must(s.propose(s.home(), raftfsm.TypeSubmit, sub).Err)
	s.builds.open = append(s.builds.open, &buildRequest{sub.ID, c, s.now})
}

// checkBuilds checks the results of builds, and that only an outage delays them.
func (s *scenario) checkBuilds() {
	v := s.home().fsm.View()
	s.builds.open = slices.DeleteFunc(s.builds.open, func(b *buildRequest) bool {
		d, _ := v.Deployment(b.id)
		undisturbed := s.count(func(m *machine) bool { return s.lastAway[m].After(b.at.Add(-time.Minute)) }) == 0
		switch staged := v.KeptBuilds(appName).StagingGoal(); {
		case !d.Phase.Terminal():
			if age := s.now.Sub(b.at); age > deployDeadline+2*time.Second || undisturbed && age > 30*time.Second {
				s.fault("build is late", "%s is %s", b.id, d.Phase)
			}
		case d.Phase == starling.PhaseFailed && undisturbed, d.Phase == starling.PhaseCancelled && !d.BuildOnly.Stage:
			s.fault("build ended without a cause", "%s: %s", b.id, d.Reason)
		case d.Phase == starling.PhaseSucceeded && undisturbed:
			s.checkBuilt(d, staged != nil && staged.Deployment == d.ID)
		}
		return d.Phase.Terminal()
	})
}

func (s *scenario) checkBuilt(d *starling.Deployment, staged bool) {
	s.reached["build"]++
	for _, m := range s.machines {
		if !m.region.fsm.View().Placed(d.Artifact) || staged && !m.held[d.Artifact] {
			s.fault("build succeeded without its artifact", "%s on %s", d.ID, m.Name)
		}
	}
}

// checkStaging stages a build at rest, and then deploys it or lets it expire.
func (s *scenario) checkStaging() {
	s.wait(deployDeadline+3*time.Second, func() bool { return len(s.builds.open) == 0 })
	c := commit{1000, 0}
	holders := func(artifact starling.Digest) int { return s.count(func(m *machine) bool { return m.held[artifact] }) }
	releases := map[starling.Digest]int{}
	v := s.home().fsm.View()
	for _, r := range v.Releases(appName) {
		if g := v.KeptBuilds(appName).StagingGoal(); g == nil || g.Artifact != r.Artifact {
			releases[r.Artifact] = holders(r.Artifact)
		}
	}
	s.submitBuild(c, true)
	s.wait(deployDeadline, func() bool { return len(s.builds.open) == 0 })
	for artifact, before := range releases {
		if holders(artifact) < before {
			s.fault("staging displaced a release", "%v", s.commits[artifact])
		}
	}
	if s.checkMachines(); holders(artifactOf(c.sha())) != len(s.machines) {
		s.fault("not staged everywhere", "%v", c)
	}
	if s.seed%2 == 0 {
		s.now = s.now.Add(starling.BuildLifetime)
		s.wait(5*time.Second, nil)
		if s.reached["expiry"]++; holders(artifactOf(c.sha())) > 0 || s.home().fsm.View().Placed(artifactOf(c.sha())) {
			s.fault("build did not expire", "%v", c)
		}
		return
	}
	downloads := s.downloads
	s.deployCommit(c)
	id := s.open[0].id
	s.settle()
	v = s.home().fsm.View()
	d, _ := v.Deployment(id)
	if s.reached["staged deployment"]++; !d.CacheHit || s.downloads > downloads || v.KeptBuilds(appName).StagingGoal() != nil {
		s.fault("staged build was not used", "%s: reused %t, %d downloads", id, d.CacheHit, s.downloads-downloads)
	}
}
