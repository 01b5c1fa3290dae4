package backup

import (
	"context"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/objectstore/layout"
)

// readBudget is a token bucket that may go into debt, because a read's size is known only afterwards.
type readBudget struct{ paidUntil time.Time }

// spend records a read, and returns how long the next one must wait.
func (b *readBudget) spend(now time.Time, bytes, bytesPerDay int) time.Duration {
	if full := now.Add(-budgetBurst); b.paidUntil.Before(full) {
		b.paidUntil = full
	}
	b.paidUntil = b.paidUntil.Add(time.Duration(float64(24*time.Hour) * float64(bytes) / float64(bytesPerDay)))
	return b.paidUntil.Sub(now)
}

// auditStep looks for objects that something else has deleted, such as a lifecycle rule. It lists all of a small directory,
// and of a larger one the newest snapshot and the next range of digests. If an object is missing, everything is listed again.
func (s *scheduler) auditStep(ctx context.Context) (time.Duration, error) {
	began := s.now()
	prefixes, expected := s.w.auditRange(s.auditRound)
	cost, err := s.w.expectKeys(ctx, prefixes, expected)
	if err != nil {
		return 0, err
	}
	s.checkedAt = began
	s.auditRound++
	return max(auditEvery, s.auditBudget.spend(s.now(), cost, auditBytesPerDay)), nil
}

// auditRange returns the prefixes to list in a round, and the keys that they must contain.
func (w *writer) auditRange(round byte) (prefixes, keys []string) {
	digits := 0 // that the digests in the range have in common
	for n := len(w.chunks) + len(w.indexes); n > keysPerAudit && digits < 2; n /= 16 {
		digits++
	}
	shift := 8 - 4*digits
	first := round << shift
	keys = w.newestKeys()
	if digits == 0 {
		prefixes = []string{string(w.dir)}
	} else {
		start := fmt.Sprintf("%02x", first)[:digits]
		prefixes = append([]string{w.dir.Prefix(layout.Chunk) + start, w.dir.Prefix(layout.Index) + start}, keys...)
	}
	expect := func(r layout.Ref) {
		if r.Digest[0]>>shift == first>>shift {
			keys = append(keys, w.dir.Key(r))
		}
	}
	for _, index := range w.complete {
		expect(index)
	}
	for d, tags := range w.chunks {
		for _, tag := range tags {
			expect(layout.Ref{Kind: layout.Chunk, Digest: d, Tag: tag})
		}
	}
	return prefixes, keys
}

// newestKeys returns the keys of the newest snapshot and of its base.
func (w *writer) newestKeys() []string {
	last, ok := w.lastSnapshot()
	if !ok {
		return nil
	}
	if full, _ := w.fullOf(last); full != last {
		return []string{last.Key(), full.Key()}
	}
	return []string{last.Key()}
}

// expectKeys returns errReopen if the listings lack a key. cost is their estimated size in bytes.
func (w *writer) expectKeys(ctx context.Context, prefixes, keys []string) (cost int, _ error) {
	listed := map[string]bool{}
	for _, prefix := range prefixes {
		found, err := w.Bucket.List(ctx, prefix, objectstore.Recursive)
		if err != nil {
			return 0, err
		}
		cost += listingCost + listedKeyBytes*len(found)
		for _, key := range found {
			listed[key] = true
		}
	}
	for _, key := range keys {
		if !listed[key] {
			return 0, fmt.Errorf("%s has disappeared, perhaps by a lifecycle rule; %w", key, errReopen)
		}
	}
	return cost, nil
}
