package backup

import (
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestDamagedObjectsAreFoundAndReplaced(t *testing.T) {
	for _, part := range []string{"chunk", "missing chunk", "envelope", "index"} {
		t.Run(part, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				w := newWorld()
				s, x := w.leader(1), w.artifact(1, 150)
				w.wants = []want{x, w.artifact(140, 160)}
				runFor(t, s, time.Second)
				key := w.bucket.containing(starling.DigestOf([]byte("145")).Hex())[0]
				switch part {
				case "envelope":
					key = w.bucket.containing(x.digest.Hex())[0]
				case "index":
					key = w.bucket.containing(x.digest.Hex())[1]
				}
				if w.bucket.objects[key] = []byte("damaged"); part == "missing chunk" {
					delete(w.bucket.objects, key)
				}
				cached := w.blobs
				w.blobs, s.failing = nil, func() []starling.Digest { return []starling.Digest{x.digest} }
				s.step(t.Context())
				s.failing = func() []starling.Digest { return nil } // the deployment was cancelled
				w.revision++
				if status := runFor(t, s, listEvery+time.Hour); s.stored()[x.digest] || status.Unavailable == 0 {
					t.Errorf("the damaged artifact counts as stored: %+v", status)
				}
				if part != "missing chunk" && w.bucket.objects[key] == nil {
					t.Error("the object was deleted before it was replaced")
				}
				w.blobs = cached
				if status := runFor(t, s, time.Hour); status.Stored != 2 || w.bucket.objects[key] != nil {
					t.Errorf("after the repair: %+v, %q", status, w.bucket.objects[key])
				}
				w.wantReadable(t, w.wants...)
			})
		})
	}
}

func TestDamageIsFoundWithoutARefill(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld()
		s, x := w.leader(1), w.artifact(1, 20)
		w.wants, s.failing = []want{x}, func() []starling.Digest { return nil }
		runFor(t, s, time.Second)
		for i, pushed := range []bool{true, true, false} {
			w.bucket.objects[w.bucket.containing(starling.DigestOf(fmt.Append(nil, i+1)).Hex())[0]] = []byte("damaged")
			if pushed {
				s.doubt(x.digest, true)
			} else {
				time.Sleep(sampleEvery)
			}
			runFor(t, s, time.Second)
			w.wantReadable(t, x)
		}
	})
}
