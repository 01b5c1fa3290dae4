package backup

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/objectstore/layout"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func (w *world) defaultLeader(seed uint64) *scheduler {
	s := w.leader(seed)
	s.SnapshotEvery, s.SnapshotsKept, s.Differential = time.Hour, 24, true
	return s
}

// restoredRevision opens the newest snapshot that the first key opens.
func (w *world) restoredRevision(t *testing.T) (revision uint64) {
	t.Helper()
	var newest layout.Snapshot
	for _, key := range w.bucket.containing(layout.KeyID([]byte(testSecret))) {
		if strings.HasSuffix(key, ".snapshot") {
			newest, _ = layout.Directory(w.fence.Directory).ParseSnapshot(key)
		}
	}
	content, err := newest.Get(t.Context(), w.bucket, [][]byte{[]byte(testSecret)})
	if err == nil {
		err = json.NewDecoder(content).Decode(&revision)
	}
	if err != nil {
		t.Fatal(err)
	}
	return revision
}

func TestChangesAreSavedInBatchesWithinThirtySeconds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld()
		for term := range uint64(9) {
			s := w.defaultLeader(term)
			for range 100 {
				w.revision++
				if status := runFor(t, s, 10*time.Second); !status.Healthy || status.UnsavedMS > 30_000 || w.restoredRevision(t)+2 < w.revision {
					t.Fatalf("revision %d of %d is saved: %+v", w.restoredRevision(t), w.revision, status)
				}
			}
		}
		if kept := w.bucket.containing(".snapshot"); len(kept) != 3+differentialsKept || w.fence.Sequence > w.revision+50 {
			t.Errorf("after 2.5 hours, at sequence %d: %v", w.fence.Sequence, kept)
		}
	})
}

func TestExplicitIntervalSavesNothingInBetween(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld()
		s := w.defaultLeader(1)
		s.Differential = false
		if status := runFor(t, s, 10*time.Minute); status.UnsavedMS != 0 {
			t.Errorf("without a change: %+v", status)
		}
		w.revision++
		if status := runFor(t, s, 40*time.Minute); w.restoredRevision(t) != 0 || status.UnsavedMS/60_000 != 40 || !status.Healthy {
			t.Errorf("40 minutes after a change: %+v", status)
		}
		if runFor(t, s, 11*time.Minute); w.restoredRevision(t) != 1 {
			t.Error("the change was not saved after an hour")
		}
		s.secret = func() ([]byte, error) { return []byte("new"), nil }
		if runFor(t, s, 0).Healthy || !runFor(t, s, time.Minute).Healthy {
			t.Error("a new key must make the backup unhealthy until a snapshot has it, and cause that snapshot")
		}
	})
}

func TestSnapshotWaitsForANewReleaseButNotForever(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld()
		s := w.defaultLeader(1)
		runFor(t, s, time.Minute)
		caches := s.caches
		s.caches = func(context.Context, rpc.BlobRequest) ([]byte, error) { return nil, starling.ErrUnavailable }
		w.wants, w.revision = []want{w.artifact(1, 3)}, 1
		if status := runFor(t, s, time.Minute); w.restoredRevision(t) != 0 || status.UnsavedMS < 60_000 {
			t.Errorf("while the files cannot be copied: %+v", status)
		}
		if status := runFor(t, s, maxUploadWait); w.restoredRevision(t) != 1 || status.Healthy || status.Incomplete != 1 {
			t.Errorf("after the wait: %+v", status)
		}
		if w.revision++; runFor(t, s, 30*time.Second).UnsavedMS != 0 {
			t.Error("the next change waits for the same files")
		}
		if s.caches = caches; !runFor(t, s, 2*time.Minute).Healthy {
			t.Error("the backup has not recovered")
		}
	})
}

func TestLastChangesUnderAnEarlierKeyAreKept(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld()
		s := w.defaultLeader(1)
		for w.revision = range 20 {
			if runFor(t, s, time.Minute); w.revision == 5 {
				s.secret = func() ([]byte, error) { return []byte("new"), nil }
				s.SnapshotsKept, s.keysUnsaved = 1, func() bool { return true }
			}
		}
		if got := w.restoredRevision(t); got != 5 {
			t.Errorf("the earlier key opens revision %d", got)
		}
		s.keysUnsaved = func() bool { return false }
		if runFor(t, s, time.Hour); len(w.bucket.containing(".snapshot")) != 1 {
			t.Errorf("after the key was saved: %v", w.bucket.containing(".snapshot"))
		}
	})
}

func TestNewLeaderJudgesTheStoredSnapshot(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld()
		w.wants = []want{{digest: starling.Digest{1}, release: true}}
		runFor(t, w.leader(1), time.Second)
		w.wants, w.revision = []want{w.artifact(1, 3)}, 1
		if status := runFor(t, w.leader(2), time.Second); status.Healthy || status.Incomplete != 1 {
			t.Errorf("the snapshot needs a lost release: %+v", status)
		}
	})
}

func TestExpiredObjectsAreNoticedWhileIdle(t *testing.T) {
	for _, chunks := range []int{10, 500, 5000} {
		for _, part := range []string{"/chunks/", ".snapshot"} {
			bubble.Test(t, func(t *testing.T) {
				w := newWorld()
				s := w.defaultLeader(1)
				w.wants = []want{w.artifact(1, chunks)}
				for w.revision = range 2 {
					runFor(t, s, time.Minute)
				}
				keys := w.bucket.containing(part)
				for _, key := range keys[:len(keys)-1] { // of snapshots, the base
					delete(w.bucket.objects, key)
				}
				w.blobs = nil
				if status := runFor(t, s, 70*time.Second); status.Healthy != (part == ".snapshot") || w.restoredRevision(t) != 1 {
					t.Errorf("%d chunks, without %s: %+v", chunks, part, status)
				}
			})
		}
	}
}
