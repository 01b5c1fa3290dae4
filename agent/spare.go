package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/agent/fault"
	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/base/retry"
)

// A release below both limits gets no spare: writing it anew takes about 50 ms.
const (
	spareFromFiles = 500
	spareFromBytes = 32 << 20
	spareDelay     = time.Second // after the last wave has reached the machine, so that the copy does not slow the rollout
)

// spare is a private copy of the running release, made while the app is idle and has fewer than `keep` releases. The next
// download recycles it in place of a displaced release. It is in no record, and its name makes the agent's next start remove it.
type spare struct {
	path   string
	cancel context.CancelFunc
	late   atomic.Bool    // more than half is copied
	done   chan struct{}  // closed once tree is set
	tree   *artifact.Tree // finished and closed; nil: the copy has failed
}

// steerSpare begins the copy when it is due, and removes it once `keep` has no room for it.
func (p *app) steerSpare() {
	switch running := p.releases[p.state.IdleRelease()]; {
	case !p.state.HasRoomForCopy():
		p.dropSpare()
	case p.spareDue && p.spare == nil && running != nil:
		p.spareDue = false
		if m := running.manifest; len(m.Files) >= spareFromFiles || m.Bytes() >= spareFromBytes {
			p.beginSpare(running)
		}
	}
}

func (p *app) beginSpare(from *release) {
	ctx, cancel := context.WithCancel(p.a.run.ctx)
	s := &spare{path: doomedName(p.dir.join(releasesDir, "spare")), cancel: cancel, done: make(chan struct{})}
	p.spare = s
	p.a.run.work(func() {
		defer close(s.done)
		err := fault.Safely(func() error { return s.make(ctx, p.a, from) })
		if err != nil && ctx.Err() == nil {
			p.log.Info("cannot copy the release ahead of the next update, which will take longer", "error", err)
		}
		if err != nil {
			s.remove(p)
		}
	})
}

// make copies a release. It first waits for the copies of other apps, so that all use one core and one stream of writes at most.
func (s *spare) make(ctx context.Context, a *Agent, from *release) (err error) {
	if err := retry.Sleep(ctx, spareDelay); err != nil {
		return err
	}
	if err := a.copying.Acquire(ctx, 1); err != nil {
		return err
	}
	defer a.copying.Release(1)
	// The disk must have room for two copies, so that the spare does not take the space that a staged build needs.
	if err := errors.Join(checkStagingRoom(a.conf.DataDir, from.manifest, 2), ctx.Err()); err != nil {
		return err
	}
	if err := os.Mkdir(s.path, 0o700); err != nil { // not its parents, which a deletion may have removed
		return err
	}
	dir, err := os.OpenRoot(s.path)
	if err != nil {
		return err
	}
	defer dir.Close()
	tree, err := from.reflink(dir, from.artifact, from.manifest)
	if err != nil {
		tree, err = artifact.CreateTree(dir, from.artifact, from.manifest)
	}
	if err != nil {
		return err
	}
	if err = s.fill(ctx, tree, from); err == nil {
		err = tree.Finish(ctx)
	}
	if err = errors.Join(err, tree.Close()); err == nil {
		s.tree = tree
	}
	return err
}

// fill verifies what it copies, so it fails if the app has changed its files.
func (s *spare) fill(ctx context.Context, tree *artifact.Tree, from *release) error {
	chunks := from.manifest.Chunks
	for i := range chunks {
		s.late.Store(2*i >= len(chunks))
		if err := ctx.Err(); err != nil {
			return err
		}
		if tree.Has(i) {
			continue
		}
		if err := from.cloneInto(tree, i, chunks[i].Digest); err != nil {
			return fmt.Errorf("chunk %d: %w", i, err)
		}
	}
	s.late.Store(true)
	return nil
}

func (s *spare) remove(p *app) {
	if err := removeTree(s.path); err != nil {
		p.log.Warn("cannot remove leftovers", "path", s.path, "error", err)
	}
}

// dropSpare removes the app's spare, if it has one.
func (p *app) dropSpare() {
	if s := p.spare; s != nil {
		p.spare = nil
		s.cancel()
		p.a.run.work(func() {
			<-s.done
			s.remove(p)
		})
	}
}

// takeSpare offers the app's spare to a download that ends with ctx. It returns nil if there is none. The download waits for
// a copy that is more than half done, since that is quicker than its own.
func (p *app) takeSpare(ctx context.Context) *retired {
	s := p.spare
	if s == nil || !s.late.Load() {
		p.dropSpare()
		return nil
	}
	p.spare = nil
	r := newRetired(ctx)
	p.a.run.work(func() {
		defer s.cancel()
		defer context.AfterFunc(r.released, s.cancel)()
		<-s.done
		r.path, r.tree, r.private = s.path, s.tree, true
		if err := r.lend(); err != nil {
			p.log.Warn("cannot remove leftovers", "path", s.path, "error", err)
		}
	})
	return r
}
