package raftfsm

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds on deletion records.
const (
	MaxDiscardsKept = 10_000 // the oldest go first; a cache that still has them evicts them when it needs room
	MaxSwept        = 256    // in one command
)

// The commands that delete artifacts.
const (
	TypeArtifactDelete Type = "artifact.delete"
	TypeSwept          Type = "artifact.swept"
)

const (
	tableDiscards = "discards"
	byUnswept     = "unswept"
)

// ArtifactDelete deletes an artifact in all regions. It is refused while machines run it or are about to. If a
// rollback could restore it, Force is required, and those releases are deleted too. Result: Artifact.
type ArtifactDelete struct {
	Artifact starling.Digest `json:"artifact"`
	Force    bool            `json:"force,omitempty"`
}

// Swept records that this region's caches have removed deleted artifacts and logs. Any that were deleted again in the
// meantime are skipped.
type Swept struct {
	Discards []*starling.Discard `json:"discards"`
}

func discardTables(s map[string]*tableSchema) {
	table(s, tableDiscards, func(r *row[starling.Discard]) []byte { return digKey(r.rec.Digest) },
		map[string]index[starling.Discard]{
			byMod:     modKey[starling.Discard],
			byCreated: func(r *row[starling.Discard]) []byte { return newKey().uint(r.seq) },
			byUnswept: func(r *row[starling.Discard]) []byte { return optional(!r.rec.Swept, newKey().uint(r.seq)) },
		})
}

// Unswept returns the deleted artifacts and logs that may still be in this region's caches, oldest first.
func (v View) Unswept() []*starling.Discard {
	return records(scan[starling.Discard](v.reader, tableDiscards, byUnswept, nil))
}

// InUse reports whether a goal, a kept release or a deployment under way names an artifact.
func (v View) InUse(d starling.Digest) bool { return v.inUse(d) }

// neededBy returns an app that still needs an artifact, and the reason. Both are empty if none does.
func (r reader) neededBy(d starling.Digest) (app, why string) {
	if x := get[starling.Deployment](r, tableDeployments, byArtifact, digKey(d)); x != nil {
		return x.rec.App, fmt.Sprintf("deployment %s of app %s uses it: wait for it to finish, or cancel it", x.rec.ID, x.rec.App)
	}
	if g := get[starling.Goal](r, tableGoals, byArtifact, digKey(d)); g != nil {
		return g.rec.App, fmt.Sprintf("app %s runs it: deploy another one, or delete the app", g.rec.App)
	}
	for rel := range scan[starling.Release](r, tableReleases, byArtifact, digKey(d)) {
		app := rel.rec.App
		if g := get[starling.Goal](r, tableGoals, byID, strKey(app)); r.release(app) == rel.rec || g != nil && g.rec.Previous == d {
			return app, fmt.Sprintf("machines of app %s need it as a fallback: it can be deleted after the next deployment", app)
		}
	}
	return "", ""
}

func (t *tx) artifactDelete(p *ArtifactDelete) (Result, error) {
	a := get[starling.Artifact](t.reader, tableArtifacts, byID, digKey(p.Artifact))
	if a == nil {
		return Result{}, fmt.Errorf("%w: there is no artifact %s", starling.ErrNotFound, p.Artifact)
	}
	if _, why := t.neededBy(p.Artifact); why != "" {
		return Result{}, fmt.Errorf("%w: artifact %s cannot be deleted: %s", starling.ErrConflict, p.Artifact.Short(), why)
	}
	if rel := get[starling.Release](t.reader, tableReleases, byArtifact, digKey(p.Artifact)); rel != nil && !p.Force {
		return Result{}, fmt.Errorf("%w: artifact %s is release %d of app %s, a possible rollback target: --force (force in the API) deletes both",
			starling.ErrConflict, p.Artifact.Short(), rel.rec.Generation.Number(), rel.rec.App)
	}
	t.discard(&starling.Discard{Digest: p.Artifact, Made: a.rec.CreatedAt, At: latest(t.now, a.rec.CreatedAt)}, t.index)
	return Result{Artifact: a.rec}, nil
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// discard deletes an artifact and its releases. An app's newest release stays, because its successor may not have been
// mirrored yet.
func (t *tx) discard(x *starling.Discard, mod uint64) {
	if a := get[starling.Artifact](t.reader, tableArtifacts, byID, digKey(x.Digest)); a != nil {
		t.dropArtifact(a)
		t.emit(starling.Event{Type: starling.EventArtifactDeleted, App: a.rec.App, Detail: x.Digest.String()})
	}
	for _, rel := range collect(scan[starling.Release](t.reader, tableReleases, byArtifact, digKey(x.Digest))) {
		if t.release(rel.rec.App) != rel.rec {
			drop(t, tableReleases, rel)
		}
	}
	for _, app := range t.keepersOf(x.Digest) {
		t.dropBuilds(app.Name, ofArtifact(x.Digest))
	}
	t.putDiscard(x, mod)
}

func (t *tx) putDiscard(x *starling.Discard, mod uint64) {
	t.undiscard(x.Digest)
	put(t, tableDiscards, nil, &row[starling.Discard]{rec: x, mod: mod, seq: t.nextSeq()})
	if t.meta.Discards++; t.meta.Discards > MaxDiscardsKept {
		t.undiscard(get[starling.Discard](t.reader, tableDiscards, byCreated, nil).rec.Digest)
	}
}

// undiscard removes a deletion record.
func (t *tx) undiscard(d starling.Digest) {
	if r := get[starling.Discard](t.reader, tableDiscards, byID, digKey(d)); r != nil {
		drop(t, tableDiscards, r)
		t.meta.Discards--
	}
}

// discarded reports whether a mirrored artifact is covered by a deletion that arrived earlier from another region.
func (r reader) discarded(a *starling.Artifact) bool {
	x := get[starling.Discard](r, tableDiscards, byID, digKey(a.Digest))
	return x != nil && !x.rec.Log && !a.CreatedAt.After(x.rec.At)
}

// mirrorDiscard follows another region's deletion, unless the artifact was stored again since, or an app of this
// region has come to need it.
func (t *tx) mirrorDiscard(_ string, x *starling.Discard) {
	if a := get[starling.Artifact](t.reader, tableArtifacts, byID, digKey(x.Digest)); x.Log || x.Digest.IsZero() || a != nil && a.rec.CreatedAt.After(x.At) {
		return
	}
	if app, _ := t.neededBy(x.Digest); app != "" && !t.foreign(t.region, app) {
		return
	}
	t.discard(&starling.Discard{Digest: x.Digest, Made: x.Made, At: x.At}, 0)
}

func (t *tx) swept(p *Swept) (Result, error) {
	if len(p.Discards) > MaxSwept || slices.Contains(p.Discards, nil) {
		return Result{}, starling.Invalidf("discards", "want %d at most, none of them null", MaxSwept)
	}
	for _, x := range p.Discards {
		switch r := get[starling.Discard](t.reader, tableDiscards, byID, digKey(x.Digest)); {
		case r == nil || !r.rec.At.Equal(x.At):
		case r.rec.Log: // log deletions are not mirrored
			t.undiscard(x.Digest)
		default:
			done := *r.rec
			done.Swept = true
			put(t, tableDiscards, r, &row[starling.Discard]{rec: &done, mod: r.mod, seq: r.seq})
		}
	}
	return Result{}, nil
}
