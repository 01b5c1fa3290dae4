package control

import (
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const maxAncestry = 200 // deployments of each environment that are looked at

// Ancestry is what the builds of a family have told of its commits: for each, what it brought since others. Servers have
// no repository to ask.
type Ancestry map[string][]*starling.CommitLog

// AncestryOf collects that from the newest deployments.
func AncestryOf(v raftfsm.View, f starling.Family) Ancestry {
	a := Ancestry{}
	for _, app := range f {
		for _, d := range v.Deployments(starling.DeploymentFilter{App: app.Name, Limit: maxAncestry}) {
			if l := d.Commits; l != nil && l.Removed == 0 && len(l.Commits) > 0 {
				a[d.SHA] = append(a[d.SHA], l)
			}
		}
	}
	return a
}

// Commit returns a commit's subject and author; nil: no build has told them.
func (a Ancestry) Commit(sha string) *starling.Commit {
	for _, l := range a[sha] {
		if strings.HasPrefix(sha, l.Commits[0].SHA) {
			return &l.Commits[0]
		}
	}
	return nil
}

// Between lists the commits that head has on top of since; nil: it is not known to follow from it.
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

// Relate tells how an app's release stands to that of the app from which it is promoted, and by which commits.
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

// byReleases goes by the order in which the other environment first ran each: pushed artifacts have no commits.
func byReleases(own *starling.Release, theirs []*starling.Release) starling.Relation {
	passed := false // what it runs now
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
