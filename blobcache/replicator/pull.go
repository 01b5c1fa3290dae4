package replicator

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	followWait = 5 * time.Second // of one request to a cache that should get the chunk soon
	sourceWait = 2 * time.Second // of one request to another region's cache, which may still be getting it
)

// pullTask gets one chunk.
type pullTask struct {
	cfg      *Config
	buffers  *blobcache.Buffers
	follow   *progress
	job      *job            // to know it again; not touched
	artifact starling.Digest // zero: of a draft
	sources  []rpc.Source
	replicas int
	patience time.Duration // see Config.FollowPatience
	retry    bool          // the last plan failed
	pull     pull
	request  *wanRequest // nil inside the region; not touched
}

// pulled is the result.
type pulled struct {
	job      *job
	digest   starling.Digest
	request  *wanRequest   // nil inside the region
	region   string        // that was asked last
	addr     string        // of its cache
	stalled  bool          // nobody in the region has it, nor seems to get it: pull it from afar
	dry      bool          // the sources did not have it at once
	wanBytes int64         // that crossed from another region
	busy     time.Duration // a source at its cap asked to wait this long
	err      error
}

func (r *Replicator) pullTask(j *job, p pull) pullTask {
	t := pullTask{cfg: &r.cfg, buffers: r.buffers, follow: &r.follow, job: j, artifact: j.artifact,
		sources: j.sources, replicas: r.replicas, pull: p, patience: r.followPatience(j), retry: j.failures > 0}
	if j.build != "" {
		t.artifact = starling.Digest{} // not known yet
	}
	return t
}

func (t pullTask) run(ctx context.Context) pulled {
	out := pulled{job: t.job, digest: t.pull.chunk.Digest, request: t.request}
	if t.request == nil {
		out.stalled, out.err = t.near(ctx)
	} else {
		out.err = blobcache.PreferResponsive(ctx, func(ctx context.Context) error {
			out.busy = 0
			return t.far(ctx, &out)
		}, sourceGroups(t.sources)...)
	}
	return out
}

// near gets the chunk from a cache of the region: from one that holds it, or from
// the ones before this cache in line as soon as they hold it.
func (t pullTask) near(ctx context.Context) (stalled bool, err error) {
	near := blobcache.CachesOf(t.cfg.Members())
	ctx, addrs := amongNeighbours(ctx, near, t.retry), near.Addrs
	for _, name := range t.pull.holders {
		if _, err := t.from(ctx, addrs[name], 0, nil); err == nil || !t.elsewhere(ctx, err) {
			return false, err
		}
	}
leaders:
	for _, name := range t.pull.leaders {
		begun := time.Now()
		for failures := 0; time.Since(t.follow.last(name, begun)) < t.patience; {
			_, err := t.from(ctx, addrs[name], min(followWait, t.patience), nil)
			switch {
			case err == nil:
				t.follow.note(name)
				return false, nil
			case !t.elsewhere(ctx, err):
				return false, err
			case errors.Is(err, blobcache.ErrFull), errors.Is(err, blobcache.ErrUnresponsive):
				continue leaders
			case !errors.Is(err, starling.ErrNotFound):
				_ = retry.Sleep(ctx, max(retry.Pause(failures, minBackoff, maxBackoff), blobcache.AskAgainAfter(err))) // unreachable, busy or worse: not in a tight loop
				failures++
			}
		}
	}
	return true, nil
}

// far gets the chunk from another region: the first source that has it now, or else one
// that is getting it.
func (t pullTask) far(ctx context.Context, out *pulled) (err error) {
	last := fmt.Errorf("chunk %s: %w in any region that should have it", t.pull.chunk.Digest.Short(), starling.ErrNotFound)
	try := func(source int, addr string, wait time.Duration) (done bool) {
		var moved int
		moved, err = t.from(ctx, addr, wait, t.pull.bases)
		out.wanBytes += int64(moved)
		out.region, out.addr = t.sources[source].Region, addr
		if err == nil {
			return true
		}
		if !t.elsewhere(ctx, err) {
			return true
		}
		if !errors.Is(err, starling.ErrNotFound) {
			last = err
		}
		return false
	}
	lines := make([][]string, len(t.sources)) // addresses, by source, best first
	for i, s := range t.sources {
		c := sourceCaches(s)
		for _, name := range c.Order(t.pull.chunk.Digest) {
			lines[i] = append(lines[i], c.Addrs[name])
		}
	}
	for source, line := range lines {
		var busy time.Duration
		for _, addr := range line[:min(t.replicas, len(line))] {
			if try(source, addr, 0) {
				return err
			}
			busy = max(busy, blobcache.AskAgainAfter(err))
		}
		if source == 0 && busy > 0 { // the scheduler asks again, or asks another region
			out.busy = busy
			return last
		}
	}
	out.dry = true
	for source, line := range lines {
		for i, addr := range line {
			wait := time.Duration(0)
			if i == 0 {
				wait = sourceWait
			} else if i < t.replicas {
				continue // asked above
			}
			if try(source, addr, wait) {
				return err
			}
		}
	}
	return last
}

// from gets the chunk from one cache, perhaps as a patch against bases, and stores it.
// It returns how many bytes came.
func (t pullTask) from(ctx context.Context, addr string, wait time.Duration, bases []starling.Digest) (moved int, err error) {
	if addr == "" {
		return 0, fmt.Errorf("%w: the cache has left", starling.ErrUnavailable)
	}
	c := t.pull.chunk
	var buf *[]byte // taken when the answer arrives, so that waiting requests need no memory
	memory := func(n int) []byte {
		buf = t.buffers.TakeUnbudgeted(n)
		return *buf
	}
	p, err := t.cfg.Client.FetchPatch(ctx, addr, blobcache.Fetch{Digest: c.Digest, Artifact: t.artifact, Wait: wait, Memory: memory}, bases, nil)
	if buf != nil {
		defer t.buffers.GiveUnbudgeted(buf)
	}
	if err != nil {
		return 0, err
	}
	if len(p.Bases) == 0 {
		put := t.cfg.Store.Put
		if p.Frame {
			put = t.cfg.Store.PutFrame
		}
		return len(p.Data), t.store(ctx, addr, put, p.Data)
	}
	whole, err := t.buffers.Take(ctx, c.Size)
	if err != nil {
		return len(p.Data), err
	}
	defer t.buffers.Give(whole)
	read := blobcache.ReadChunk(t.cfg.Store.Chunk).OrElse(t.cfg.ReadBase)
	data, sound, err := t.cfg.Patcher.Apply(ctx, read, c, p, *whole)
	switch {
	case err != nil && !sound: // a base is gone
		moved, err = t.from(ctx, addr, wait, nil)
		return len(p.Data) + moved, err
	case err != nil:
		t.cfg.Logger.Warn("a cache sent a bad patch", "peer", addr, "error", err)
		return len(p.Data), err
	}
	if err := t.store(ctx, addr, t.cfg.Store.Put, data); err != nil {
		return len(p.Data), err
	}
	t.cfg.Patcher.Remember(c.Digest, p)
	return len(p.Data), nil
}

// store keeps with put what a cache sent, which is checked.
func (t pullTask) store(ctx context.Context, addr string, put func(context.Context, starling.Digest, []byte) error, data []byte) error {
	err := put(ctx, t.pull.chunk.Digest, data)
	if errors.Is(err, starling.ErrCorrupt) {
		t.cfg.Logger.Warn("a cache sent a corrupt chunk", "peer", addr, "error", err)
	} else if err != nil {
		err = &storeError{err}
	}
	return err
}

// storeError is a failure of this cache's own store: asking another peer is no help.
type storeError struct{ err error }

func (e *storeError) Error() string { return "store: " + e.err.Error() }
func (e *storeError) Unwrap() error { return e.err }

// elsewhere reports whether another peer may do better after err.
func (t pullTask) elsewhere(ctx context.Context, err error) bool {
	var own *storeError
	return ctx.Err() == nil && !errors.As(err, &own)
}

// progress remembers when each cache of the region last gave a chunk that was
// waited for: as long as it does, it is worth waiting for.
type progress struct {
	mu sync.Mutex
	at map[string]time.Time
}

func (p *progress) note(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.at[name] = time.Now()
}

// last returns the later of begun and the last sign of life.
func (p *progress) last(name string, begun time.Time) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if at := p.at[name]; at.After(begun) {
		return at
	}
	return begun
}
