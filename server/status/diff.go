package status

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/archive"
)

// Diff implements httpapi.Status.
func (s *Service) Diff(ctx context.Context, app, from, to string) (*starling.DeploymentDiff, error) {
	v := s.replica.View()
	a, err := s.deploymentOf(v, app, from)
	if err != nil {
		return nil, err
	}
	b, err := s.deploymentOf(v, app, to)
	if err != nil {
		return nil, err
	}
	out := &starling.DeploymentDiff{App: app, From: a.ID, To: b.ID, SHAs: [2]string{a.SHA, b.SHA}, Changes: s.newSpecComparer(v, a, b).changes(a, b)}
	if a.Image != "" || b.Image != "" {
		out.Images = []string{a.Image, b.Image}
	}
	commits, err := s.commitsBetween(ctx, v, a, b)
	commits = commits.Plain()
	out.Commits, out.Omitted, out.Removed, out.RemovedOmitted = commits.Commits, commits.Omitted, commits.Removed, commits.RemovedOmitted
	if err != nil {
		out.Problem = starling.Clip(err.Error(), starling.MaxReasonBytes)
	}
	if err != nil || out.Omitted+out.RemovedOmitted > 0 {
		out.Gaps = []string{b.ID}
	}
	return out, nil
}

// deploymentOf finds an app's deployment by its ID, or by the number of its release.
func (s *Service) deploymentOf(v raftfsm.View, app, name string) (*starling.Deployment, error) {
	id := name
	if number, err := strconv.ParseUint(name, 10, 32); err == nil {
		if id = s.deploymentNumbered(v, app, number); id == "" {
			return nil, starling.Advise(fmt.Errorf("release %d of app %.80q: %w", number, app, starling.ErrNotFound), "starling app releases %.80s lists the numbers", app)
		}
	}
	d, ok := s.replica.FindDeployment(v, id)
	if !ok || d.App != app {
		return nil, fmt.Errorf("deployment %.80q of app %.80q: %w", id, app, starling.ErrNotFound)
	}
	return s.cfg.Deploy.WithImage(d), nil
}

// deploymentNumbered returns the ID of the deployment that brought or tried a release, or "".
func (s *Service) deploymentNumbered(v raftfsm.View, app string, number uint64) string {
	for _, rel := range v.Releases(app) {
		if rel.Generation.Number() == number {
			return rel.Deployment
		}
	}
	for _, d := range s.recentHistory(v, app) {
		if !d.Generation.IsZero() && d.Generation.Number() == number {
			return d.ID
		}
	}
	return ""
}

// recentHistory returns an app's newest raftfsm.MaxListed deployments.
func (s *Service) recentHistory(v raftfsm.View, app string) []*starling.Deployment {
	all, err := archive.Records(v.History(starling.DeploymentFilter{App: app, Limit: raftfsm.MaxListed}))
	if err != nil {
		s.replica.Logger.Error("some archived deployments cannot be read", "err", err)
	}
	return all
}

// commitsBetween uses the builds' records if they are complete, and otherwise asks a worker. With an error it returns
// what the records say, which may be nothing.
func (s *Service) commitsBetween(ctx context.Context, v raftfsm.View, from, to *starling.Deployment) (starling.CommitDiff, error) {
	var recorded starling.CommitDiff
	switch {
	case from.SHA == to.SHA:
		return recorded, nil
	case from.SHA == "":
		return recorded, fmt.Errorf("%s has no commit", from.ID)
	case to.SHA == "":
		return recorded, fmt.Errorf("%s has no commit", to.ID)
	}
	history := slices.DeleteFunc(s.recentHistory(v, to.App), func(d *starling.Deployment) bool {
		return !raftfsm.DeploymentOwner(d).Same(raftfsm.DeploymentOwner(to))
	})
	recorded, found := recordedDiff(history, from.SHA, to.SHA)
	if found && recorded.Omitted+recorded.RemovedOmitted == 0 {
		return recorded, nil
	}
	if len(v.WithoutFormer([]*starling.Deployment{from, to})) < 2 {
		return recorded, errors.New("the repository of a deleted app cannot be read")
	}
	asked, err := s.cfg.DiffCommits(ctx, to.App, from.SHA, to.SHA)
	if err != nil {
		return recorded, err
	}
	return *asked, nil
}

// recordedDiff compares two commits by what builds have recorded. That needs a chain of builds from one to the other,
// of which each only added commits.
func recordedDiff(history []*starling.Deployment, from, to string) (d starling.CommitDiff, found bool) {
	logs := map[string][]*starling.CommitLog{}
	for _, d := range history {
		if l := d.Commits; l != nil && l.Since != "" && l.Problem == "" && l.Removed == 0 {
			logs[d.SHA] = append(logs[d.SHA], l)
		}
	}
	if d.Commits, d.Omitted, found = addedSince(logs, from, to, map[string]bool{}); !found {
		d.Removed, d.RemovedOmitted, found = addedSince(logs, to, from, map[string]bool{})
	}
	return d, found
}

// addedSince lists the commits of head that an ancestor lacks. The list ends at the first log that is incomplete.
func addedSince(logs map[string][]*starling.CommitLog, ancestor, head string, seen map[string]bool) (commits []starling.Commit, omitted int, found bool) {
	if head == ancestor || seen[head] {
		return nil, 0, head == ancestor
	}
	seen[head] = true
	for _, l := range logs[head] {
		switch older, omitted, found := addedSince(logs, ancestor, l.Since, seen); {
		case found && l.Omitted > 0:
			return l.Commits, l.Omitted + len(older) + omitted, true
		case found:
			return slices.Concat(l.Commits, older), omitted, true
		}
	}
	return nil, 0, false
}
