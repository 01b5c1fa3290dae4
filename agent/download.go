package agent

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/agent/fault"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// Bounds of a download.
const (
	downloadRetryMin = 250 * time.Millisecond
	downloadRetryMax = 30 * time.Second
	// A manifest may reach the caches later than they wait for it. A small cell can afford to ask again sooner.
	smallCellMachines = 32
	smallCellRetryMin = 50 * time.Millisecond
	syncEvery         = 5 * time.Second // what a loss of power can lose; a kill loses nothing
)

// download brings one artifact into one app's directory: manifest, clone, swarm,
// finish. The loop owns it; its workers post events, and it is gone only when all
// of them have ended.
type download struct {
	f        *swarmRunner
	app      *app
	dir      appDir
	artifact starling.Digest
	sel      starling.Selector
	log      *slog.Logger

	ctx      context.Context
	cancel   context.CancelFunc
	workers  int
	ended    bool
	olds     []*release // of the app, complete
	retired  *retired   // nil: none
	rel      *release   // nil until prepared
	older    *older     // one of olds; nil: none
	bytes    starling.Bytes
	stats    *downloadStats // where its bytes came from and what limited its pace
	problem  error          // of the last attempt
	failures int            // in a row
	unsynced bool           // something was written after the last sync began
	syncedAt time.Time      // when the last sync began
	syncing  bool
	fetching int  // workers that bring chunks
	due      bool // every chunk is held: seal once nobody writes
	sealing  bool // Finish is under way
	finished bool

	restarting bool // rel is about to be closed: see restart
	restarts   int

	offered       []starling.Chunk // of the manifest, while an offer stands
	deferredOffer *chunksOffered
	startedAt     time.Time

	verify   VerifyFunc
	unpack   func(context.Context) error // so that waves do not wait for it
	progress func()                      // something to report
	complete func()                      // all is on disk, ready to run
	gone     func()                      // it has ended, and no worker is left
}

// start begins, or begins anew, with a worker that prepares the directory.
func (d *download) start() {
	sources, optional := d.manifestSources(), d.app.state.DownloadsStaged() || d.app.state.DownloadsEarlier()
	d.worker(func(ctx context.Context) event {
		rel, local, err := prepareRelease(ctx, d, sources, optional)
		if err == nil {
			var cloned int64
			damaged := func() { d.f.run.post(offerDamaged{d: d}) }
			if cloned, err = cloneChunks(ctx, rel, d.f.catalog, damaged); err != nil {
				err = errors.Join(err, rel.close())
				rel = nil
			}
			local += cloned
		}
		prepared := downloadPrepared{d: d, rel: rel, local: local, err: err}
		if err == nil && !rel.tree.Complete() {
			prepared.older = findOlder(rel, d.olds)
		}
		return prepared
	})
}

// worker runs do, whose event is posted.
func (d *download) worker(do func(context.Context) event) {
	d.workers++
	d.f.run.work(func() {
		ev, err := fault.Try(func() (event, error) { return do(d.ctx), nil })
		if err != nil {
			ev = downloadBroken{d: d, err: err}
		}
		d.f.run.post(ev)
	})
}

// downloadBroken ends a worker that has met a bug.
type downloadBroken struct {
	light
	d   *download
	err error
}

func (e downloadBroken) apply() {
	e.d.workers--
	e.d.fail(e.err)
}

// fail gives the download up after a fault, and with it the goal.
func (d *download) fail(err error) {
	fault.Log(d.log, err)
	if d.ended {
		d.closed()
		return
	}
	d.app.step(appstate.Downloaded{Problem: problemOf(err)}) // first, or it would begin anew
	d.end()
}

// join takes part in the swarm, and goes on at once where nothing is missing.
func (d *download) join() {
	complete := d.rel.tree.Complete()
	if err := d.f.refuses(d.artifact); err != nil && !complete {
		d.fail(err)
		return
	}
	d.offered, d.deferredOffer = nil, nil
	d.f.begin(d.rel, d.sel)
	d.f.catalog.relayed.Notify() // children in the trees may be waiting for chunks that were cloned from local releases
	if complete {
		d.seal()
	}
}

// end stops the download; closed is called when its last worker has ended.
func (d *download) end() {
	if d.ended {
		return
	}
	d.ended = true
	d.cancel()
	d.withdrawOffer()
	if d.workers == 0 {
		d.closed()
	}
}

// closed is called by the events of workers once the download has ended.
func (d *download) closed() {
	if d.workers == 0 {
		d.gone()
	}
}

// later tries again after a pause that grows with each failure.
func (d *download) later(again func()) {
	first := downloadRetryMin
	if len(d.f.machines) <= smallCellMachines {
		first = smallCellRetryMin
	}
	pause := retry.Pause(d.failures, first, downloadRetryMax)
	d.failures++
	d.worker(func(ctx context.Context) event {
		_ = retry.Sleep(ctx, pause) // an error is ctx's: the download has ended, which the event sees
		return downloadRetry{d: d, again: again}
	})
}

// restart begins the download again after an error of this machine, such as a file that was changed or removed.
// Opening the release restores it, and keeps the chunks that are intact.
func (d *download) restart(err error) {
	if d.restarting {
		return
	}
	d.log.Warn("the download's files are damaged or cannot be written; fetching what is missing", "error", err)
	d.problem, d.restarting = err, true
	if p := d.f.parts[d.artifact]; p != nil && p.rel == d.rel {
		if chunks := d.rel.manifest.Chunks; !p.resting { // End alone would not tell the peers
			d.f.step(swarm.Begin{Artifact: d.artifact, Chunks: chunks, Have: swarm.NewBitmap(len(chunks)), Seed: true})
		}
		d.f.end(d.artifact)
	}
	d.progress()
	d.failures = d.restarts
	d.restarts++
	d.later(d.reopen)
}

// reopen closes the release once no worker uses it, and starts again.
func (d *download) reopen() {
	if d.workers > 0 {
		d.failures = 0
		d.later(d.reopen)
		return
	}
	rel := d.rel
	d.f.catalog.remove(rel)
	d.rel, d.older, d.restarting, d.unsynced, d.due = nil, nil, false, false, false
	d.worker(func(context.Context) event {
		if err := rel.close(); err != nil { // its directory may be gone
			d.log.Debug("failed to close release", "error", err)
		}
		return downloadRetry{d: d, again: d.start}
	})
}

type downloadRetry struct {
	light
	d     *download
	again func()
}

func (e downloadRetry) apply() {
	e.d.workers--
	if e.d.ended {
		e.d.closed()
		return
	}
	e.again()
}

// downloadPrepared ends the preparation: the directory stands, and holds what other
// releases had.
type downloadPrepared struct {
	d     *download
	rel   *release
	older *older
	local int64
	err   error
}

func (e downloadPrepared) discard() {
	if e.rel == nil {
		return
	}
	if err := e.rel.close(); err != nil {
		e.d.log.Warn("failed to close release", "error", err)
	}
}

func (e downloadPrepared) apply() {
	d := e.d
	d.workers--
	if e.err == nil {
		d.rel, d.older = e.rel, e.older
		d.bytes.Local += e.local
		d.f.fetched.add(starling.SourceLocal, e.local)
		d.f.catalog.add(d.rel)
		d.f.catalog.dropIncoming(d.artifact)
		d.stats.prepared(d.rel, e.local)
	}
	switch {
	case d.ended:
		d.closed()
	case errors.Is(e.err, starling.ErrWrongArch):
		d.fail(e.err)
	case e.err != nil:
		d.withdrawOffer()
		d.f.catalog.setRelay(d.artifact, relayState{})
		level := slog.LevelWarn
		if errors.Is(e.err, starling.ErrNotFound) { // the region's caches may not have heard of it yet
			level = slog.LevelInfo
		}
		d.log.Log(d.ctx, level, "cannot prepare the artifact; retrying", "error", e.err)
		d.problem = e.err
		d.progress()
		d.later(d.start)
	default:
		d.problem, d.failures = nil, 0
		d.progress()
		d.join()
	}
}

// seal makes a complete tree ready to run, once the last writer has ended.
func (d *download) seal() {
	d.due = true
	if d.fetching > 0 || d.sealing || d.restarting || d.finished || d.ended {
		return
	}
	d.due, d.sealing = false, true
	d.stats.to(stageFinish)
	d.worker(func(ctx context.Context) event {
		err := d.rel.tree.Finish(ctx)
		if err == nil {
			if err := d.unpack(ctx); err != nil && ctx.Err() == nil { // the activation tries again, and fails for it
				d.log.Warn("cannot unpack the release", "error", err)
			}
			d.saveStats()
		}
		return downloadSealed{d: d, err: err}
	})
}

type downloadSealed struct {
	light
	d   *download
	err error
}

func (e downloadSealed) apply() {
	d := e.d
	d.workers--
	d.sealing = false
	switch {
	case d.ended:
		d.closed()
	case e.err == nil:
		d.finished = true
		d.complete()
		d.end()
	case !isDiskFull(e.err) || !d.rel.tree.Complete():
		d.restart(e.err)
	default:
		d.log.Warn("cannot complete the artifact; retrying", "error", e.err)
		d.problem = e.err
		d.progress()
		d.later(d.seal)
	}
}

func missingChunks(r *release) []uint32 {
	var out []uint32
	for i := range r.manifest.Chunks {
		if !r.tree.Has(i) {
			out = append(out, uint32(i))
		}
	}
	return out
}

// sync notes progress on disk now and then, so that a loss of power loses little.
func (d *download) sync() {
	now := time.Now()
	if !d.unsynced || d.syncing || d.sealing || d.restarting || d.ended || now.Sub(d.syncedAt) < syncEvery {
		return
	}
	d.unsynced, d.syncing, d.syncedAt = false, true, now
	d.worker(func(context.Context) event { return downloadSynced{d: d, err: d.rel.tree.Sync()} })
}

type downloadSynced struct {
	light
	d   *download
	err error
}

func (e downloadSynced) apply() {
	d := e.d
	d.workers--
	d.syncing = false
	if d.ended {
		d.closed()
		return
	}
	switch {
	case isDiskFull(e.err):
		d.log.Warn("cannot flush fetched chunks", "error", e.err)
		d.problem = e.err
		d.unsynced = true
	case e.err != nil:
		d.restart(e.err)
	}
}

// startDownload begins to fetch g's artifact for p.
func (a *Agent) startDownload(ctx context.Context, cancel context.CancelFunc, p *app, g *starling.Goal, retired *retired) *download {
	sel, _ := starling.StoredSelector(g.Deploy.Targets) // parsed well: it chose this machine
	d := &download{
		f: a.swarm, app: p, dir: p.dir, artifact: g.Artifact, sel: sel, verify: a.conf.Verify,
		log: p.log.With("artifact", g.Artifact.Short()), ctx: ctx, cancel: cancel, olds: p.olds(), retired: retired, startedAt: time.Now(),
		unpack:   func(ctx context.Context) error { return p.ops.unpackImage(ctx, g) },
		progress: p.publish, stats: a.ledger.open(&a.conf.Node, a.meter, g.Artifact),
	}
	if p.state.DownloadsEarlier() {
		d.unpack = func(ctx context.Context) error { return p.ops.prepareEarlier(ctx, g) }
	}
	if g == p.state.Record().Goal {
		p.stats = d.stats
	}
	d.complete = func() {
		d.log.Info("artifact complete", "cache_bytes", d.bytes.CacheOut, "peer_bytes", d.bytes.Peer, "local_bytes", d.bytes.Local)
		p.releases[d.artifact], p.spareDue = d.rel, true
		p.step(appstate.Downloaded{})
	}
	d.gone = func() {
		delete(a.swarm.downloads, d.artifact)
		a.catalog.dropIncoming(d.artifact)
		a.catalog.dropRelay(d.artifact)
		p.download = nil
		if g := p.state.Staging(); g != nil && g.Artifact == d.artifact {
			p.stagedBytes = p.stagedBytes.Add(d.bytes)
		}
		if goal := p.state.Record().Goal; goal != nil && goal.Artifact == d.artifact {
			p.bytes = d.bytes
		}
		if !d.finished {
			d.stats.pause()
			a.of(p, func() { a.swarm.end(d.artifact) }) // another app may hold all of it: then it begins again with that
			a.abandon(d)
		}
		a.each(func(other *app) { // another app may wait for the same artifact
			if other == p {
				p.step(appstate.DownloadEnded{})
			} else if g := other.state.Missing(); g != nil && g.Artifact == d.artifact {
				other.step(appstate.Reconcile{})
			}
		})
	}
	a.swarm.downloads[g.Artifact] = d
	a.catalog.setIncoming(g.Artifact, nil)
	a.catalog.setRelay(g.Artifact, relayState{patience: swarm.WaitForPrepared})
	d.start()
	return d
}

// abandon closes what an unfinished download has made; it stays on disk for now.
func (a *Agent) abandon(d *download) {
	if d.rel == nil {
		return
	}
	a.catalog.remove(d.rel)
	if err := d.rel.close(); err != nil {
		d.log.Warn("failed to close release", "error", err)
	}
}
