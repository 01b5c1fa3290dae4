package backup

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// want is an artifact that the region must keep in the store.
type want struct {
	digest  starling.Digest
	bytes   int64
	release bool // a goal or a listed release needs it
}

// wanted lists the artifacts of the apps homed in this region, and those pushed here for any app. Goals come first,
// then releases, then the rest, the last two newest first.
func wanted(v raftfsm.View) (wants []want) {
	seen := map[starling.Digest]bool{{}: true}
	add := func(d starling.Digest, release bool) {
		if seen[d] {
			return
		}
		w := want{digest: d, release: release}
		if a, ok := v.Artifact(d); ok {
			w.bytes = a.Bytes
		}
		wants, seen[d] = append(wants, w), true
	}
	var releases []*starling.Release
	homed := map[string]bool{}
	for _, app := range v.Apps() {
		if app.Home != v.Region() {
			continue
		}
		if g, ok := v.Goal(app.Name); ok {
			add(g.Artifact, true)
		}
		releases, homed[app.Name] = append(releases, v.Releases(app.Name)...), true
	}
	slices.SortStableFunc(releases, func(a, b *starling.Release) int { return b.At.Compare(a.At) })
	for _, r := range releases {
		add(r.Artifact, true)
	}
	for _, a := range v.Artifacts() {
		for _, name := range appsOf(a) {
			if _, exists := v.App(name); homed[name] || a.Region == v.Region() && (exists || name == "") {
				add(a.Digest, false)
			}
		}
	}
	return wants
}

// foreign lists the artifacts of apps that are homed elsewhere. They are not copied, but stay if they are stored: after
// a move or a takeover, the new home may have no store, or may not have copied them yet.
func foreign(v raftfsm.View) (all []want) {
	elsewhere := map[string]bool{}
	for _, app := range v.Apps() {
		if elsewhere[app.Name] = app.Home != v.Region(); elsewhere[app.Name] {
			for _, r := range v.Releases(app.Name) {
				all = append(all, want{digest: r.Artifact})
			}
		}
	}
	for _, a := range v.Artifacts() {
		if slices.ContainsFunc(appsOf(a), func(name string) bool { return elsewhere[name] }) {
			all = append(all, want{digest: a.Digest})
		}
	}
	return all
}

// appsOf returns the apps for which an artifact was pushed, built or deployed. An empty name stands for a push without an app.
func appsOf(a *starling.Artifact) []string {
	names := []string{a.App}
	if a.Claims == nil {
		return names
	}
	for _, o := range a.Claims.Apps {
		names = append(names, o.App)
	}
	if len(a.Claims.Uploaders) > 0 {
		names = append(names, "")
	}
	return names
}

// neededArtifacts lists the artifacts of raftfsm.View.RestoreNeeds.
func neededArtifacts(v raftfsm.View) (all []starling.Digest) {
	for _, n := range v.RestoreNeeds() {
		all = append(all, n.Artifact)
	}
	return all
}
