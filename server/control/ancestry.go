package control

import (
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const maxAncestry = 200 // deployments of each environment that are looked at

// Ancestry maps a commit to the commit logs that a family's builds reported for it. It stands in for the repository,
// which servers cannot access.
type Ancestry map[string][]*starling.CommitLog

// AncestryOf collects the commit logs of a family's newest deployments.
func AncestryOf(v raftfsm.View, f starling.Family) Ancestry {
	a := Ancestry{}
	for _, app := range f {
		for _, d := range v.WithoutFormer(v.Deployments(starling.DeploymentFilter{App: app.Name, Limit: maxAncestry})) {
			if l := d.Commits; l != nil && l.Removed == 0 && len(l.Commits) > 0 {
				a[d.SHA] = append(a[d.SHA], l)
			}
		}
	}
	return a
}

// Commit returns a commit's subject and author, or nil if no build reported them.
func (a Ancestry) Commit(sha string) *starling.Commit {
	for _, l := range a[sha] {
		if strings.HasPrefix(sha, l.Commits[0].SHA) {
			return &l.Commits[0]
		}
	}
	return nil
}

// Between lists the commits in since..head. It returns nil if head is not known to descend from since.
func (a Ancestry) Between(since, head string) *starling.CommitLog {
	if since == "" {
		return nil
	}
	return a.between(since, head, map[string]bool{})
}

func (a Ancestry) between(since, head string, seen map[string]bool) *starling.CommitLog {
	if head == since {
		return &starling.CommitLog{Since: since}
	}
	if seen[head] {
		return nil
	}
	seen[head] = true
	for _, l := range a[head] {
		if i := slices.IndexFunc(l.Commits, func(c starling.Commit) bool { return strings.HasPrefix(since, c.SHA) }); i >= 0 {
			return &starling.CommitLog{Since: since, Commits: l.Commits[:i]}
		}
		rest := a.between(since, l.Since, seen)
		if rest == nil {
			continue
		}
		if l.Omitted > 0 { // a list has no gaps
			rest.Commits, rest.Omitted = nil, l.Omitted+len(rest.Commits)+rest.Omitted
		}
		rest.Commits = slices.Concat(l.Commits, rest.Commits)
		return new(rest.Plain())
	}
	return nil
}

// Relate compares an app's release with that of the app it is promoted from, and returns the commits between them if known.
func (a Ancestry) Relate(v raftfsm.View, app, from string) (starling.Relation, *starling.CommitLog) {
	theirs := v.Releases(from)
	own, ok := v.Release(app)
	switch {
	case len(theirs) == 0:
		return "", nil
	case !ok:
		return starling.RelationBehind, nil
	case sameCode(own, theirs[0]):
		return starling.RelationSame, nil
	}
	if l := a.Between(own.SHA, theirs[0].SHA); l != nil && len(l.Commits) > 0 {
		return starling.RelationBehind, l
	}
	if l := a.Between(theirs[0].SHA, own.SHA); l != nil && len(l.Commits) > 0 {
		return starling.RelationAhead, l
	}
	return byReleases(own, theirs), nil
}

// byReleases compares releases by the order in which the other environment first ran them, because pushed artifacts
// have no commits.
func byReleases(own *starling.Release, theirs []*starling.Release) starling.Relation {
	passed := false // whether the loop has passed the other environment's current code
	for _, r := range slices.Backward(theirs) {
		switch {
		case sameCode(r, own) && passed:
			return starling.RelationAhead
		case sameCode(r, own):
			return starling.RelationBehind
		}
		passed = passed || sameCode(r, theirs[0])
	}
	if p := own.Promotion; p != nil && p.App == theirs[0].App && p.Release < theirs[len(theirs)-1].Generation.Number() {
		return starling.RelationBehind
	}
	return starling.RelationApart
}

func sameCode(a, b *starling.Release) bool { return a.Artifact == b.Artifact && a.SHA == b.SHA }
