package control

import (
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/cells"
)

// CopyWarnings names the apps whose newest release, or the one that a rollback restores, a cache lacks and cannot get.
func (r *LeaderState) CopyWarnings(v raftfsm.View) (out []starling.Warning) {
	if !r.Caches.AnyFailing() {
		return nil
	}
	for _, a := range v.Apps() {
		rel, ok := v.Release(a.Name)
		if !ok {
			continue
		}
		artifact, which := rel.Artifact, "current"
		if g, ok := v.Goal(a.Name); ok && g.Artifact != artifact {
			if d, ok := v.Deployment(g.Deployment); ok && d.RollbackOf != "" {
				artifact, which = g.Artifact, "restored"
			}
		}
		if cache, problem := r.Caches.Failure(artifact); cache != "" {
			out = append(out, starling.Warning{
				Kind: starling.WarningFewCopies, Subject: a.Name,
				Text: fmt.Sprintf("the %s release of app %s has too few copies: cache %s lacks files of it: %s", which, a.Name, cache, problem),
				Hint: "`starling app releases " + a.Name + "` shows where copies are. If there is none, push or deploy it again before you replace machines",
			})
		}
	}
	return out
}

// HoldersOf looks at every app that has the artifact in a release or goal.
func (r *LeaderState) HoldersOf(v raftfsm.View, artifact starling.Digest) (h cells.Holders) {
	for _, g := range v.Goals() {
		var targets []string
		if g.Artifact == artifact {
			targets = append(targets, g.Deploy.Targets)
		}
		for _, rel := range v.Releases(g.App) {
			if rel.Artifact == artifact && !slices.Contains(targets, rel.Deploy.Targets) {
				targets = append(targets, rel.Deploy.Targets)
			}
		}
		if len(targets) > 0 {
			r.Cells.AddHolders(&h, g, artifact, targets)
		}
	}
	return h
}

// RegionsHolding lists the regions whose caches hold an artifact, by their last reports.
func (r *LeaderState) RegionsHolding(v raftfsm.View, artifact starling.Digest) []string {
	regions := []string{}
	if v.Placed(artifact) {
		regions = append(regions, r.Conf.Region)
	}
	regions = append(regions, slices.DeleteFunc(r.Dirs.Holding(artifact), v.Lost)...)
	slices.Sort(regions)
	return regions
}
