package raftfsm

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxCopiedValues bounds the unused versions of a secret that a region other than its home keeps. It keeps some
// because a release may be mirrored after newer versions of its secrets.
const maxCopiedValues = 10

// Reseal replaces a sealed value that this region owns with a re-encrypted one: a version of a secret, or the
// credentials of a webhook, sink or audit stream. It does nothing if the value has changed since it was read.
type Reseal struct {
	App     string `json:"app,omitempty"`
	Name    string `json:"name,omitempty"` // of the secret
	Version uint64 `json:"version,omitempty"`

	Webhook string `json:"webhook,omitempty"`
	Sink    string `json:"sink,omitempty"`
	Stream  string `json:"stream,omitempty"` // of the audit trail

	Was    starling.Digest `json:"was"` // digest of the sealed value to replace
	Sealed []byte          `json:"sealed"`
}

// AllSecrets returns every value that this region keeps, copies too.
func (v View) AllSecrets() []*starling.Secret {
	return records(scan[starling.Secret](v.reader, tableSecrets, byID, nil))
}

func (t *tx) reseal(p *Reseal) (Result, error) {
	if len(p.Sealed) == 0 || len(p.Sealed) > MaxSealedSecretBytes {
		return Result{}, starling.Invalidf("sealed", "%d bytes: want 1 to %d", len(p.Sealed), MaxSealedSecretBytes)
	}
	same := func(sealed []byte) bool { return starling.DigestOf(sealed) == p.Was }
	if r := get[starling.Secret](t.reader, tableSecrets, byID, secretKey(p.App, p.Name).uint(p.Version)); r != nil && r.mod != 0 && same(r.rec.Sealed) {
		s := *r.rec
		s.Region, s.Sealed = t.region, p.Sealed
		put(t, tableSecrets, r, &row[starling.Secret]{rec: &s, mod: t.index})
	}
	if r := get[AuditStream](t.reader, tableAuditStreams, byID, strKey(p.Stream)); r != nil && same(r.rec.Sealed) {
		k := *r.rec
		k.Sealed = p.Sealed
		put(t, tableAuditStreams, r, &row[AuditStream]{rec: &k})
	}
	if r := get[starling.Webhook](t.reader, tableWebhooks, byID, strKey(p.Webhook)); r != nil && same(r.rec.Sealed) {
		w := *r.rec
		w.Sealed = p.Sealed
		put(t, tableWebhooks, r, &row[starling.Webhook]{rec: &w})
	}
	if r := get[starling.Sink](t.reader, tableSinks, byID, strKey(p.Sink)); r != nil && same(r.rec.Sealed) {
		k := *r.rec
		k.Sealed = p.Sealed
		put(t, tableSinks, r, &row[starling.Sink]{rec: &k})
	}
	return Result{}, nil
}

// mirrorSecret stores a copy of another region's secret, still sealed. Servers that have that region's key can use it
// after a takeover. A region that did not support secrets when this one was set gets its copy when it is set again.
func (t *tx) mirrorSecret(from string, s *starling.Secret) {
	a := get[starling.App](t.reader, tableApps, byID, strKey(s.App))
	fromHome := a != nil && !a.rec.Deleted && a.rec.Home == from
	valid := s.Version != 0 && starling.CheckSecretName("name", s.Name) == nil && len(s.Sealed) <= MaxSealedSecretBytes
	if !fromHome || !valid {
		return
	}
	old := get[starling.Secret](t.reader, tableSecrets, byID, secretKey(s.App, s.Name).uint(s.Version))
	put(t, tableSecrets, old, &row[starling.Secret]{rec: s})
	if len(s.Sealed) == 0 {
		t.dropOlderSecrets(s)
		t.pruneDeletedSecrets(s.App)
	}
	unused := t.unusedValues(s)
	for _, r := range unused[:max(0, len(unused)-maxCopiedValues)] {
		drop(t, tableSecrets, r)
	}
}

// dropOlderSecrets drops all versions of a secret that precede the given one.
func (t *tx) dropOlderSecrets(than *starling.Secret) {
	for _, r := range collect(scan[starling.Secret](t.reader, tableSecrets, byID, secretKey(than.App, than.Name))) {
		if r.rec.Version < than.Version {
			drop(t, tableSecrets, r)
		}
	}
}

// pruneDeletedSecrets drops an app's oldest secret tombstones to make room for one more.
func (t *tx) pruneDeletedSecrets(app string) {
	deleted := collect(scan[starling.Secret](t.reader, tableSecrets, byID, newKey().str(app)))
	deleted = slices.DeleteFunc(deleted, func(r *row[starling.Secret]) bool { return len(r.rec.Sealed) > 0 })
	slices.SortStableFunc(deleted, func(a, b *row[starling.Secret]) int { return a.rec.SetAt.Compare(b.rec.SetAt) })
	for _, r := range deleted[:max(0, len(deleted)-starling.MaxSecretsPerApp+1)] {
		drop(t, tableSecrets, r)
	}
}

// adoptSecrets marks an app's secrets for mirroring from this region. It returns their weight in records: one each,
// plus one per 4 KiB.
func (t *tx) adoptSecrets(app string) (worth int) {
	for _, r := range collect(scan[starling.Secret](t.reader, tableSecrets, byID, newKey().str(app))) {
		put(t, tableSecrets, r, &row[starling.Secret]{rec: r.rec, mod: t.index})
		worth += 1 + len(r.rec.Sealed)>>12
	}
	return worth
}

// forgetSecrets drops all secrets of a deleted app.
func (t *tx) forgetSecrets(app string) {
	for _, r := range collect(scan[starling.Secret](t.reader, tableSecrets, byID, strKey(app))) {
		drop(t, tableSecrets, r)
	}
}

// leaveSecrets drops an app's secrets, which its new home will mirror back, and records the values that the new home
// never received.
func (t *tx) leaveSecrets(app, to string, seen, epoch uint64) {
	for _, r := range collect(scan[starling.Secret](t.reader, tableSecrets, byID, newKey().str(app))) {
		if r.mod > seen && len(r.rec.Sealed) > 0 {
			t.note(to, epoch, "secret", app, "", fmt.Sprintf("the value of %s of %s: set it again", r.rec.Name, r.rec.SetAt.Format(time.DateTime)))
		}
		drop(t, tableSecrets, r)
	}
}
