package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/agent/fault"
	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/bufpool"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// chunkTimeout ends a fetch that hangs; the brain's own time-outs are far tighter.
const chunkTimeout = 2 * time.Minute

// blobs fetches from the blob server of a cache or a machine; *blobcache.Client does.
type blobs interface {
	Fetch(ctx context.Context, addr string, f blobcache.Fetch, buf []byte) ([]byte, error)
	FetchPatch(ctx context.Context, addr string, f blobcache.Fetch, bases []starling.Digest, buf []byte) (blobcache.Patch, error)
	FetchManifest(ctx context.Context, addr string, f blobcache.ManifestFetch) (envelope []byte, moved int64, err error)
	AwaitManifest(ctx context.Context, addr string, artifact starling.Digest, wait time.Duration) error
}

// chunkFetch is one worker that brings one chunk.
type chunkFetch struct {
	cancel   context.CancelFunc
	source   int                 // its number in the download's statistics
	kind     starling.SourceKind // of the source
	askedAt  time.Time
	progress blobcache.Progress
}

// fetch starts a worker for one chunk. How many run is bounded by the brain, in
// bytes (swarm.Config.MaxInFlightBytes) and per source.
func (f *swarmRunner) fetch(e swarm.Fetch) {
	q := e.Request
	fail := func(r swarm.Reason) {
		f.step(swarm.Failed{Request: q, Reason: r})
	}
	d := f.downloads[q.Artifact]
	if d == nil || d.rel == nil || d.ended {
		fail(swarm.ReasonLocal)
		return
	}
	nodes := f.machines
	if q.Origin {
		nodes = f.caches
	}
	n, ok := nodes.find(q.From)
	if !ok {
		fail(swarm.ReasonGone)
		return
	}
	ctx, cancel := context.WithTimeout(d.ctx, chunkTimeout)
	c := &chunkFetch{cancel: cancel, askedAt: time.Now()}
	c.source, c.kind = d.stats.ask(&n, q.Origin)
	f.fetches[q] = c
	f.scheduleProgress()
	d.workers++
	d.fetching++
	job := bringing{rel: d.rel, older: d.older, addr: n.Addr, wait: e.Wait, progress: &c.progress, patcher: f.patcher}
	f.run.work(func() {
		defer cancel()
		began, timed := f.meter.read(), &timedBlobs{blobs: f.blobs}
		job.from = timed
		got, err := fault.Try(func() (brought, error) { return job.bring(ctx, q.Chunk) })
		took := spent{from: began, to: f.meter.read(), answered: timed.answered, received: timed.received}
		f.run.post(chunkFetched{f: f, d: d, c: c, q: q, brought: got, err: err, spent: took})
	})
}

func (f *swarmRunner) cancelFetch(q swarm.Request) {
	if c := f.fetches[q]; c != nil {
		c.cancel()
		delete(f.fetches, q)
	}
}

// bringing is what it takes to bring a chunk of rel from addr, which may wait for it to
// come there.
type bringing struct {
	rel      *release
	older    *older // nil: none
	from     blobs
	addr     string
	wait     time.Duration
	progress *blobcache.Progress
	patcher  *blobcache.Patcher
}

// brought is what came of it.
type brought struct {
	places []int // the chunks that are held now
	moved  int64 // bytes that came over the network
	reused int64 // of the chunk, from older ones
	remote bool  // an error is the other side's or the network's
	unkept error // why others will get the chunk longer than it came
}

// bring fetches chunk i, as a patch against older ones if that is less, and writes it
// wherever it belongs.
func (b *bringing) bring(ctx context.Context, i int) (got brought, err error) {
	c := b.rel.manifest.Chunks[i]
	var taken []*[]byte
	take := func(n int) []byte {
		taken = append(taken, bufpool.Get(n))
		return *taken[len(taken)-1]
	}
	defer func() {
		for _, buf := range taken {
			bufpool.Put(buf)
		}
	}()
	want := blobcache.Fetch{Digest: c.Digest, Artifact: b.rel.artifact, Wait: b.wait, Memory: take, Progress: b.progress}
	got.remote = true
	patch, err := b.from.FetchPatch(ctx, b.addr, want, b.older.bases(i), nil)
	if err != nil {
		return got, err
	}
	got.moved = int64(len(patch.Data))
	var whole []byte
	if patch.Frame || len(patch.Bases) > 0 {
		whole = take(c.Size)
	}
	data, sound, err := b.patcher.Apply(ctx, b.older.read, c, patch, whole)
	if err != nil && !sound { // the disk has lost a base: without it, then
		if patch, err = b.from.FetchPatch(ctx, b.addr, want, nil, patch.Data); err != nil {
			return got, err
		}
		got.moved += int64(len(patch.Data))
		data, _, err = b.patcher.Apply(ctx, nil, c, patch, whole)
	}
	if err != nil {
		return got, err
	}
	if len(data) != c.Size {
		return got, fmt.Errorf("chunk %s: got %d bytes, want %d: %w", c.Digest.Short(), len(data), c.Size, starling.ErrCorrupt)
	}
	for _, p := range b.rel.places(i) { // WriteChunk checks data, before anything is written
		if err := b.rel.tree.WriteChunk(p, data); err != nil {
			got.remote = errors.Is(err, starling.ErrCorrupt)
			return got, err
		}
		got.places = append(got.places, p)
	}
	switch {
	case len(patch.Bases) > 0:
		got.reused = int64(max(0, c.Size-patch.ContentBytes()))
		b.patcher.Remember(c.Digest, patch)
	case patch.Frame:
		got.unkept = b.rel.frames.keep(c.Digest, patch.Data)
	}
	return got, nil
}

// chunkFetched ends the worker of one Fetch.
type chunkFetched struct {
	light
	f *swarmRunner
	d *download
	c *chunkFetch
	q swarm.Request
	brought
	err   error
	spent spent
}

func (e chunkFetched) apply() {
	f, d, q := e.f, e.d, e.q
	current := f.fetches[q] == e.c
	if current {
		delete(f.fetches, q)
	}
	d.workers--
	d.fetching--
	if e.err == nil {
		d.bytes = d.bytes.From(e.c.kind, e.moved).From(starling.SourceLocal, e.reused)
		f.fetched.add(e.c.kind, e.moved)
		f.fetched.add(starling.SourceLocal, e.reused)
		d.stats.got(e.c.source, q.Chunk, int(e.moved), e.spent)
		d.stats.reused(e.reused)
		if e.unkept != nil {
			d.log.Debug("a chunk is not kept compressed for other machines", "chunk", q.Chunk, "error", e.unkept)
		}
	} else {
		d.stats.failed(e.c.source, e.spent, reasonOf(e.err, e.remote))
	}
	if d.ended {
		d.closed()
		return
	}
	if fault.Is(e.err) {
		d.fail(e.err)
		return
	}
	e.tell(current)
	d.progress()
	if d.due {
		d.seal()
	}
}

// tell hands the outcome to the brain.
func (e chunkFetched) tell(current bool) {
	f, d, q := e.f, e.d, e.q
	if e.err != nil {
		f.log.Debug("a chunk was not fetched", "artifact", q.Artifact.Short(), "chunk", q.Chunk, "from", q.From, "error", e.err)
		if !e.remote {
			d.problem = e.err
		}
		if current { // otherwise the brain has forgotten it, and may have asked anew
			f.step(swarm.Failed{Request: q, Reason: reasonOf(e.err, e.remote), After: blobcache.AskAgainAfter(e.err)})
		}
		return
	}
	d.problem = nil
	d.unsynced = true
	f.step(swarm.Answered{Request: q, After: e.spent.wait()})
	f.step(swarm.Got{Request: q, Took: e.spent.took()})
	if len(e.places) > 1 {
		held := make([]uint32, len(e.places))
		for i, p := range e.places {
			held[i] = uint32(p)
		}
		f.step(swarm.Held{Artifact: q.Artifact, Chunks: held})
	}
}

func reasonOf(err error, remote bool) swarm.Reason {
	switch {
	case errors.Is(err, context.Canceled):
		return swarm.ReasonCancelled
	case !remote:
		return swarm.ReasonLocal
	case errors.Is(err, starling.ErrCorrupt):
		return swarm.ReasonCorrupt
	case errors.Is(err, starling.ErrNotFound):
		return swarm.ReasonMissing
	case errors.Is(err, starling.ErrUnavailable):
		return swarm.ReasonBusy
	case errors.Is(err, context.DeadlineExceeded):
		return swarm.ReasonTimeout
	default:
		return swarm.ReasonGone
	}
}
