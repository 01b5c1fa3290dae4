package appstate_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// defect is the step at which a release fails on every machine. It is encoded in the artifact's digest.
type defect byte

const (
	sound defect = iota
	forged
	wrongArch
	badImage
	crashes
)

func defectOf(g *starling.Goal) defect { return defect(g.Artifact[31]) }

// firstWave includes the machine, but is not the last.
const firstWave = starling.CutoffAll - 1

// servers produces the goals of one app, in the forms that raftfsm gives them.
type servers struct {
	spec     starling.DeploySpec
	goal     starling.Goal
	open     bool            // the goal's deployment has not ended
	releases []starling.Goal // successful deployments, the newest last
	sent     []*starling.Goal
}

func (s *servers) release() starling.Goal {
	if len(s.releases) == 0 {
		return starling.Goal{Deploy: s.spec}
	}
	return s.releases[len(s.releases)-1]
}

func (s *servers) begin(artifact starling.Digest, spec starling.DeploySpec) {
	generation := s.goal.Generation.Next()
	s.open, s.goal = true, starling.Goal{
		App: "shop", Generation: generation, Deployment: fmt.Sprint("d", generation.Sequence), Lineage: s.goal.Lineage,
		Artifact: artifact, Previous: s.release().Artifact, Deploy: spec, Stage: starling.StageFetch, Deadline: time.Unix(1, 0),
		Earlier: s.earlier(artifact),
	}
}

// earlier returns Goal.Earlier for the next goal.
func (s *servers) earlier(next starling.Digest) []starling.Digest {
	if s.spec.Assets == nil || s.goal.Deleted {
		return nil
	}
	all := slices.Clone(s.goal.Earlier)
	if s.goal.Cutoff > 0 && defectOf(&s.goal) != forged { // no machine stages that one, so it has no wave
		all = slices.Insert(all, 0, s.goal.Artifact)
	}
	all = slices.DeleteFunc(all, func(d starling.Digest) bool { return d.IsZero() || d == next })
	return all[:min(len(all), s.spec.Keep-1)]
}

func (s *servers) beginUrgently(artifact starling.Digest, spec starling.DeploySpec) {
	s.begin(artifact, spec)
	s.goal.Stage, s.goal.Cutoff, s.goal.Priority = starling.StageActivate, starling.CutoffAll, starling.MaxPriority
}

func (s *servers) deploy(d defect, role string) {
	spec := s.spec
	spec.Targets = "role == " + role
	switch d {
	case forged:
		spec.Provenance = new(starling.ProvenanceDemand)
	case badImage:
		spec.Container = new(starling.Container)
	}
	s.begin(starling.Digest{0: byte(s.goal.Generation.Sequence + 1), 31: byte(d)}, spec)
}

// proceed takes the next step of the open deployment. One with a defect never succeeds.
func (s *servers) proceed() {
	switch g := &s.goal; {
	case g.Cutoff == 0:
		g.Stage, g.Cutoff = starling.StageActivate, firstWave
	case g.Cutoff == firstWave, len(g.Held) > 0:
		g.Cutoff, g.Held = starling.CutoffAll, nil
	case defectOf(g) != sound:
		s.revert()
	default:
		s.open, s.releases = false, append(s.releases, *g)
	}
	s.goal.Revision++
}

func (s *servers) asRevert(generation starling.Generation) starling.Goal {
	r := s.release()
	return starling.Goal{
		App: "shop", Generation: generation, Deployment: r.Deployment, Lineage: s.goal.Lineage, Artifact: r.Artifact, Previous: r.Artifact,
		Deploy: r.Deploy, Stage: starling.StageActivate, Cutoff: starling.CutoffAll, Priority: starling.MaxPriority,
	}
}

func (s *servers) revert() {
	back := s.asRevert(s.goal.Generation.Next())
	back.Earlier = s.earlier(back.Artifact)
	s.open, s.goal = false, back
}

func (s *servers) stop() {
	r := s.release()
	r.Deploy.Targets = starling.StoppedTargets
	s.beginUrgently(r.Artifact, r.Deploy)
}

func (s *servers) delete() {
	s.open, s.releases = false, nil
	s.stop()
	s.open, s.goal.Deleted, s.goal.Lineage.Deleted = false, true, s.goal.Generation
}

// feed returns the goal as a machine gets it.
func (s *servers) feed() *starling.Goal {
	g := s.goal
	if g.Cutoff != starling.CutoffAll && g.Priority == 0 {
		g.Baseline = new(s.asRevert(g.Generation.Prev()))
	}
	s.sent = append(s.sent, &g)
	return &g
}

// inWave is the test's own statement of when a goal selects the machine.
func inWave(g *starling.Goal) bool { return g.Cutoff > 0 && len(g.Held) == 0 }
