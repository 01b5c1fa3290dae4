package assets

import (
	"maps"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// formatVersion is that of indexes and of the catalog. Files of another version are ignored.
const formatVersion = 1

// index lists the public files of one release.
type index struct {
	Version int `json:"version"`
	// Settings identifies the settings by which the files were chosen. It is empty if some files were withdrawn since.
	Settings string             `json:"settings,omitempty"`
	Shown    bool               `json:"shown,omitempty"` // the release was in Offer.Shown once
	Files    map[string]indexed `json:"files"`           // by URL path
}

type indexed struct {
	Content starling.Digest      `json:"content"`
	Origin  string               `json:"origin"` // see File
	Folder  starling.AssetFolder `json:"folder"`
}

// catalog is what the proxy answers for.
type catalog struct {
	Version  int               `json:"version"`
	Prefixes []string          `json:"prefixes"`
	Files    map[string]listed `json:"files"` // by URL path
}

type listed struct {
	Content  starling.Digest `json:"content"`  // in the last used of the releases
	Releases []string        `json:"releases"` // that have a file with this path, by starling.Digest.Short
}

// Offer is the state of an app that decides whose files are served.
type Offer struct {
	Kept []starling.Digest // the releases on the machine, the last used first
	// Shown are releases that may have visitors now. Their files stay public for as long as they are kept.
	Shown []starling.Digest
	// Next is about to get visitors. Its files stop being public if its deployment ends before that.
	Next starling.Digest
	// Goal is the newest spec, and Running that of the running release. Either may be nil.
	Goal, Running *starling.DeploySpec
}

// folders returns the folders whose files are served. A folder that the app no longer names is no longer public in any release.
func (o *Offer) folders() (all []starling.AssetFolder) {
	for _, spec := range []*starling.DeploySpec{o.Goal, o.Running} {
		if spec != nil {
			all = append(all, spec.AssetFolders()...)
		}
	}
	return all
}

// equal reports whether two offers give the same catalog. Specs are never modified.
func (o *Offer) equal(p *Offer) bool {
	if len(o.folders())+len(p.folders()) == 0 {
		return true
	}
	return slices.Equal(o.Kept, p.Kept) && slices.Equal(o.Shown, p.Shown) && o.Next == p.Next && o.Goal == p.Goal && o.Running == p.Running
}

// keeps reports whether a release's index is still needed.
func (o *Offer) keeps(release starling.Digest) bool {
	return len(o.folders()) > 0 && slices.Contains(o.Kept, release)
}

// update records in an index what must outlast the offer, and reports whether it has changed. So a rollback, which restores
// earlier settings, does not bring back the withdrawn files of other releases.
func (o *Offer) update(release starling.Digest, x *index) (changed bool) {
	if !x.Shown && slices.Contains(o.Shown, release) {
		x.Shown, changed = true, true
	}
	if o.Goal != nil {
		p, folders, before := policyOf(o.Goal), o.folders(), len(x.Files)
		maps.DeleteFunc(x.Files, func(url string, f indexed) bool { return !p.allows(url) || !slices.Contains(folders, f.Folder) })
		if len(x.Files) < before {
			x.Settings, changed = "", true
		}
	}
	return changed
}

// catalog merges updated indexes.
func (o *Offer) catalog(indexes map[starling.Digest]*index) *catalog {
	c := &catalog{Version: formatVersion, Files: map[string]listed{}}
	for _, f := range o.folders() {
		c.Prefixes = append(c.Prefixes, f.Prefix)
	}
	for _, release := range slices.Backward(o.Kept) {
		x := indexes[release]
		if x == nil || !x.Shown && release != o.Next {
			continue
		}
		for url, f := range x.Files {
			c.Files[url] = listed{f.Content, append(c.Files[url].Releases, release.Short())}
		}
	}
	return c
}
