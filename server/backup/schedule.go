package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/objectstore/layout"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// state is one version of the region's replicated state.
type state struct {
	fence          raftfsm.StoreFence
	wants, foreign []want
	write          func(io.Writer) error    // a snapshot file
	revision       uint64                   // changes with anything but the fence
	needs          func() []starling.Digest // see raftfsm.RestoreNeed
}

// untilTriggered is the interval of a job that another one makes due.
const untilTriggered = 365 * 24 * time.Hour

// job records the outcome of something that is retried with backoff.
type job struct {
	due      time.Time
	failures int
	err      error
}

func (j *job) fail(err error, now time.Time, maxPause time.Duration) {
	j.due, j.err = now.Add(retry.Pause(j.failures, retryMin, maxPause)), err
	j.failures++
}

// scheduler runs the writer's jobs for one term.
type scheduler struct {
	*environment
	current func() state
	secret  func() ([]byte, error)   // encrypts snapshots
	failing func() []starling.Digest // see placement.CacheBoard.FailedRefills; may be nil

	w                                        *writer // nil: to be opened
	open, discover, save, transfer, cleaning job
	elsewhere                                map[starling.Digest]bool // see writer.storedElsewhere
	unreadable                               map[starling.Digest]job  // by artifact; each error is a sourceError

	verify, sample job
	verifying      map[starling.Digest]*verification
	damaged        map[layout.Ref]bool // the last writer's

	expiry   job
	captured *capture    // nil: no snapshot is due
	saved    *savedState // nil: the directory has no snapshot

	audit                     job
	auditRound                byte
	auditBudget, sampleBudget readBudget
	checkedAt                 time.Time
	listedRevision            uint64
}

// step runs each job that is due once, and reports whether any was.
func (s *scheduler) step(ctx context.Context) (worked bool) {
	run := func(j *job, name string, do func(context.Context) (next time.Duration, err error)) {
		if s.now().Before(j.due) || s.w == nil && j != &s.open {
			return
		}
		worked = true
		next, err := do(ctx)
		if err == nil {
			*j = job{due: s.now().Add(next)}
			return
		}
		if j.failures%10 == 0 && ctx.Err() == nil {
			s.log.Warn("object store: cannot "+name+"; retrying", "err", err)
		}
		if errors.Is(err, errReopen) {
			s.close()
		}
		j.fail(fmt.Errorf("cannot %s: %w", name, err), s.now(), retryMax)
	}
	if s.w != nil && s.w.fence != s.current().fence {
		s.close()
	}
	if s.w != nil && s.listedRevision == s.current().revision {
		s.open.due = s.now().Add(listEvery)
	}
	before := s.w
	run(&s.open, "read the region's directory", s.reopen)
	run(&s.discover, "list other directories", func(ctx context.Context) (_ time.Duration, err error) {
		s.elsewhere, err = s.w.storedElsewhere(ctx)
		return untilTriggered, err
	})
	if s.w == nil || s.w != before { // rollbacks are waiting for the listing
		return worked
	}
	wants := s.current().wants
	if s.captured != nil {
		wants = slices.Concat(s.captured.awaited, wants)
	}
	if i := slices.IndexFunc(wants, s.dueAt(s.now())); i >= 0 {
		run(&s.transfer, "copy an artifact", func(ctx context.Context) (time.Duration, error) { return 0, s.upload(ctx, wants[i]) })
	} else if s.transfer.err != nil {
		s.transfer, worked = job{}, true
	}
	if artifact, found := s.suspect(); found {
		run(&s.verify, "verify an artifact", func(ctx context.Context) (time.Duration, error) { return 0, s.verifyStep(ctx, artifact) })
	} else if s.verify.err != nil {
		s.verify, worked = job{}, true
	}
	run(&s.sample, "verify chunks", s.verifySample)
	run(&s.audit, "find all stored objects", s.auditStep)
	if s.readyToSave() {
		run(&s.save, "save a snapshot", s.saveSnapshot)
	}
	run(&s.expiry, "delete old snapshots", func(ctx context.Context) (time.Duration, error) { return untilTriggered, s.w.expireSnapshots(ctx) })
	run(&s.cleaning, "delete old objects", s.collect)
	return worked
}

func (s *scheduler) close() { s.w, s.open.due = nil, time.Time{} }

func (s *scheduler) reopen(ctx context.Context) (time.Duration, error) {
	s.w = nil
	began, now := s.now(), s.current()
	w, err := openWriter(ctx, s.environment, now.fence)
	if err != nil {
		return 0, err
	}
	for r := range s.damaged {
		w.markDamaged(r)
	}
	s.damaged, s.sample = w.damaged, job{due: s.now().Add(sampleEvery)}
	s.listedRevision, s.checkedAt = now.revision, began
	s.audit, s.auditRound = job{due: s.now().Add(auditEvery)}, byte(s.random())
	s.w, s.unreadable, s.discover.due = w, map[starling.Digest]job{}, time.Time{}
	s.cleaning.due = s.now().Add(min(collectEvery, s.SnapshotEvery)) // interrupted uploads resume first
	s.adoptSnapshot(ctx)
	return listEvery, nil
}

// dueAt returns a predicate for the artifacts to upload.
func (s *scheduler) dueAt(now time.Time) func(want) bool {
	return func(x want) bool {
		if s.w.has(x.digest) {
			return false
		}
		// Caches evict artifacts that are not releases. Those are tried again only after the next listing.
		return !now.Before(s.unreadable[x.digest].due) && (x.release || !s.lost(x.digest))
	}
}

// lost reports whether both the caches and the store have answered that they lack an artifact.
func (s *scheduler) lost(artifact starling.Digest) bool {
	e, ok := errors.AsType[sourceError](s.unreadable[artifact].err)
	return ok && isFinal(e.caches) && isFinal(e.store)
}

func (s *scheduler) upload(ctx context.Context, x want) error {
	err := s.w.upload(ctx, x.digest)
	e, ok := errors.AsType[sourceError](err)
	if !ok {
		delete(s.unreadable, x.digest)
		return err
	}
	j := s.unreadable[x.digest]
	if isFinal(e.caches) {
		j.fail(e, s.now(), retryReleaseMax)
	} else { // the caches are unreachable
		j.fail(e, s.now(), retryMax)
	}
	s.unreadable[x.digest] = j
	if isFinal(e.store) {
		delete(s.elsewhere, x.digest)
	}
	if s.lost(x.digest) && !x.release {
		delete(s.w.uploads, x.digest)
	}
	return nil
}

func (s *scheduler) collect(ctx context.Context) (time.Duration, error) {
	now := s.current()
	kept := slices.Concat(now.wants, now.foreign)
	if s.captured != nil {
		kept = append(kept, s.captured.wants...)
	}
	if err := s.w.collect(ctx, kept); err != nil || s.w.collecting() {
		return 0, err
	}
	return collectEvery, nil
}
