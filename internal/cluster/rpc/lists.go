package rpc

import (
	"net/url"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// WantsResponse is Wants on the wire. The update is that of Wants.Wants.
type WantsResponse struct {
	Wants
	ListUpdate[Want]
	Caches map[string][]starling.Node `json:"caches,omitempty"` // of the sources that name none, by region
}

// MirrorResponse is a MirrorBatch on the wire. The update is that of Placed.
type MirrorResponse struct {
	MirrorBatch
	ListUpdate[starling.Digest]
}

// CacheChanges is a CacheReport with a patch in place of Holds.
type CacheChanges struct {
	CacheReport
	Patch ListPatch[CacheHold] `json:"patch"`
}

// CacheReportResponse acknowledges a cache's report.
type CacheReportResponse struct {
	Tag string `json:"tag"` // base for the next patch
}

// Lists remembers the lists of artifacts that a leader last exchanged with each cache and region, so that
// only changes travel. Lists passed to it must not be modified afterwards. The zero value is ready for concurrent use.
type Lists struct {
	wants  peerLists[Want]
	holds  peerLists[CacheHold]
	placed peerLists[starling.Digest]
}

// Wants returns the response to a cache's request with that query.
func (l *Lists) Wants(cache string, query url.Values, wants Wants) WantsResponse {
	r := WantsResponse{Wants: wants}
	r.ListUpdate, r.Wants.Wants = l.wants.send(cache, query, wants.Wants, wantOrder)
	if query.Has(sharedCaches) {
		r.shareCaches()
	}
	return r
}

// Mirror returns the response to a region's request with that query.
func (l *Lists) Mirror(region string, query url.Values, batch MirrorBatch) MirrorResponse {
	r := MirrorResponse{MirrorBatch: batch}
	r.ListUpdate, r.Placed = l.placed.send(region, query, batch.Placed, digestOrder)
	return r
}

// Report returns the whole report that a cache's changes describe. ErrConflict: their base is unknown.
func (l *Lists) Report(cache string, c CacheChanges) (CacheReport, error) {
	holds, err := l.holds.get(cache).apply(&c.Patch)
	c.Holds = holds
	return c.CacheReport, err
}

// Acknowledge makes an accepted report the base of that cache's next one.
func (l *Lists) Acknowledge(r CacheReport) CacheReportResponse {
	return CacheReportResponse{Tag: l.holds.set(r.Name, r.Holds)}
}
