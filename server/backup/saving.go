package backup

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/objectstore/layout"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// capture is a state that is about to be saved. It waits for the files of its new releases, so that the newest snapshot
// can always be restored.
type capture struct {
	state
	at      time.Time
	needed  []starling.Digest
	awaited []want
}

// savedState describes the newest snapshot. Reports share it.
type savedState struct {
	snapshot layout.Snapshot
	own      bool // this leader wrote it; otherwise revision is unknown
	revision uint64
	needed   []starling.Digest
	until    atomic.Int64 // when the state was last seen unchanged, in Unix milliseconds
}

func (s *savedState) holds(now state) bool { return s != nil && s.own && s.revision == now.revision }

// hasKey reports whether the snapshot has the current key. Nothing checks that an earlier key was ever saved.
func (s *savedState) hasKey(current func() ([]byte, error)) bool {
	secret, err := current()
	return err == nil && layout.KeyID(secret) == s.snapshot.KeyID // saveSnapshot reports the error
}

// adoptSnapshot follows a listing, and reads the newest snapshot unless it is the known one. If that cannot be read, the
// directory counts as having none, so a full one is due.
func (s *scheduler) adoptSnapshot(ctx context.Context) {
	last, ok := s.w.lastSnapshot()
	if ok && s.saved != nil && s.saved.snapshot == last {
		return
	}
	if s.saved = nil; !ok {
		return
	}
	needed, err := s.readNeeds(ctx, last)
	if err != nil {
		s.log.Warn("object store: cannot read the newest snapshot; writing a new one", "err", err)
		return
	}
	s.saved = &savedState{snapshot: last, needed: needed}
	s.saved.until.Store(last.Time().UnixMilli())
}

func (s *scheduler) readNeeds(ctx context.Context, of layout.Snapshot) ([]starling.Digest, error) {
	secret, err := s.secret()
	if err != nil {
		return nil, err
	}
	content, err := of.Get(ctx, s.Bucket, [][]byte{secret})
	if err != nil {
		return nil, err
	}
	return s.needsIn(content)
}

// readyToSave captures the state when a snapshot is due, and reports whether that capture can be written now.
func (s *scheduler) readyToSave() bool {
	at := s.now() // before the state is read
	now := s.current()
	if s.saved.holds(now) {
		s.saved.until.Store(at.UnixMilli())
	}
	if s.w == nil || at.Before(s.save.due) {
		return false
	}
	if s.captured == nil {
		if s.save.err == nil && !s.fullIsDue(at) && !s.hasUnsavedChanges(now) {
			return false
		}
		s.captured = s.capture(now, at)
	}
	c := s.captured
	c.awaited = slices.DeleteFunc(c.awaited, func(x want) bool { return s.w.has(x.digest) || s.lost(x.digest) })
	return len(c.awaited) == 0 || at.Sub(c.at) > maxUploadWait
}

func (s *scheduler) capture(now state, at time.Time) *capture {
	c := &capture{state: now, at: at, needed: now.needs()}
	if _, exists := s.w.lastSnapshot(); !exists { // any snapshot is better than none
		return c
	}
	for _, d := range c.needed {
		if s.w.has(d) || s.elsewhere[d] {
			continue
		}
		if lackedBefore := s.saved != nil && slices.Contains(s.saved.needed, d); !lackedBefore {
			c.awaited = append(c.awaited, want{digest: d, release: true})
		}
	}
	return c
}

func (s *scheduler) fullIsDue(at time.Time) bool {
	if s.saved == nil {
		return true
	}
	full, ok := s.w.fullOf(s.saved.snapshot)
	return !ok || full.Time().After(at) || at.Sub(full.Time()) >= s.SnapshotEvery
}

func (s *scheduler) hasUnsavedChanges(now state) bool {
	return s.Differential && !s.saved.holds(now) || !s.saved.hasKey(s.secret)
}

func (s *scheduler) saveSnapshot(ctx context.Context) (time.Duration, error) {
	c := s.captured
	s.captured = nil
	secret, err := s.secret()
	if err != nil {
		return 0, err
	}
	written, err := s.w.saveSnapshot(ctx, c, secret, !s.Differential || s.fullIsDue(c.at))
	if err != nil {
		return 0, err
	}
	s.saved = &savedState{snapshot: written, own: true, revision: c.revision, needed: c.needed}
	s.saved.until.Store(c.at.UnixMilli())
	if s.expiry.due = (time.Time{}); written.Base == 0 && len(s.w.expired(s.SnapshotsKept, false)) > 0 {
		s.cleaning.due = time.Time{}
	}
	return c.at.Add(min(s.SnapshotEvery, changesEvery)).Sub(s.now()), nil
}
