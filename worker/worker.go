package worker

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/host/fsutil"
	"github.com/starlingdeploy/starling/internal/host/selftest"
	"github.com/starlingdeploy/starling/worker/engine"
)

// Worker builds commits. Make one with New, then call Run once.
type Worker struct {
	cfg        Config
	log        *slog.Logger
	box        *box
	health     health
	clock      leaderClock
	mirrors    *mirrors
	checkouts  *keptCheckouts
	bases      *keptBases
	chunkIndex *artifact.ChunkIndex
	caches     *locks // one per app
	states     *cacheStates
	saver      *cacheSaver
	took       *prometheus.HistogramVec
	markPrefix string // of the marks of all builds below DataDir

	// Set to other values by tests only.
	heartbeatEvery time.Duration
	logPostEvery   time.Duration
	uploadFor      time.Duration
	draftEvery     time.Duration

	leasing chan struct{} // one token: leases are asked for one at a time, see lease
	mu      sync.Mutex
	holding map[string]struct{} // deployments being built

	slots        int // in use, see SetSlots; mu guards both
	slotsChanged broadcast.Signal
	times        knownTimes

	cacheUsers cacheUsers
	engines    []engine.Name // in the order of preference
	engine     atomic.Pointer[foundEngine]

	egressWorks atomic.Bool // see planNetwork
}

// New checks the configuration, makes the data directory and tries the sandbox, for
// which ctx bounds the time. It starts nothing.
func New(ctx context.Context, cfg Config) (*Worker, error) {
	cfg.setDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	engines, err := engineOrder(&cfg)
	if err != nil {
		return nil, fmt.Errorf("build: data directory: %w", err)
	}
	for _, d := range []string{"mirrors", "cache", "saved", "work", imagesDir, layersDir, checkoutsDir, basesDir, mirrorUsersDir} {
		if err := os.MkdirAll(filepath.Join(cfg.DataDir, d), 0o700); err != nil {
			return nil, fmt.Errorf("build: data directory: %w", err)
		}
	}
	g, err := newGit(cfg.DataDir, &cfg)
	if err != nil {
		return nil, err
	}
	b, err := newBox(ctx, &cfg)
	if err != nil {
		return nil, err
	}
	states, err := openCacheStates(filepath.Join(cfg.DataDir, "saved"))
	if err != nil {
		return nil, err
	}
	checkouts, err := newKeptCheckouts(&cfg, b.sandboxed())
	if err != nil {
		return nil, fmt.Errorf("build: data directory: %w", err)
	}
	chunkIndex, err := artifact.NewChunkIndex()
	if err != nil { // as in FIPS-only mode
		cfg.Logger.Warn("unchanged build output will be hashed again", "err", err)
	}
	sum := sha256.Sum256([]byte(cfg.DataDir))
	w := &Worker{
		cfg:            cfg,
		log:            cfg.Logger,
		box:            b,
		health:         health{disk: selftest.NewDisk(cfg.DataDir, filepath.Join(cfg.DataDir, "work"))},
		mirrors:        newMirrors(filepath.Join(cfg.DataDir, "mirrors"), g),
		checkouts:      checkouts,
		bases:          newKeptBases(&cfg),
		chunkIndex:     chunkIndex,
		caches:         newLocks(),
		states:         states,
		saver:          newCacheSaver(),
		took:           newBuildDurations(),
		markPrefix:     fmt.Sprintf("%x-", sum[:8]),
		heartbeatEvery: rpc.HeartbeatEvery,
		logPostEvery:   logPostEvery,
		uploadFor:      uploadFor,
		draftEvery:     draftEvery,
		leasing:        make(chan struct{}, 1),
		holding:        make(map[string]struct{}),
		slots:          cfg.Slots,
		engines:        engines,
	}
	w.leasing <- struct{}{}
	return w, nil
}

// Sandboxed reports whether builds run in a sandbox, and why not if they do not.
func (w *Worker) Sandboxed() (bool, string) { return w.box.sandboxed(), w.box.why }

// Run builds until ctx ends; then it kills what is being built, removes the
// workspaces and returns nil. The leader gives those jobs to others. Another error
// means that the worker could not begin: its data directory is in use or unusable.
func (w *Worker) Run(ctx context.Context) (err error) {
	lock, err := lockDir(w.cfg.DataDir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := w.sweep(); err != nil {
		return err
	}
	w.checkouts.dropAll()
	defer w.checkouts.dropAll()
	if !w.box.sandboxed() {
		w.log.Warn("builds run without a sandbox", "reason", w.box.why)
	}
	for _, lost := range w.box.lost {
		w.log.Warn("the build sandbox is weaker than it could be", "lost", lost)
	}
	if os.Geteuid() == 0 {
		w.log.Warn("the worker runs as root: run it as a dedicated user")
	}
	if w.box.prlimit == "" {
		w.log.Warn("prlimit is not installed: only total file size is limited, not the size of individual files")
	}
	w.findEngine(ctx)
	var g errgroup.Group
	g.Go(func() error { w.watchEngine(ctx); return nil })
	for slot := range MaxSlots {
		g.Go(func() error { w.slot(ctx, slot); return nil })
	}
	if w.cfg.runsHooks() {
		g.Go(func() error { w.hooks(ctx); return nil })
	}
	if w.cfg.Disk != nil {
		g.Go(func() error { w.reportDisks(ctx); return nil })
	}
	if w.cfg.Looks != nil {
		g.Go(func() error { w.looks(ctx); return nil })
	}
	g.Go(func() error { w.saveCaches(ctx); return nil })
	g.Go(func() error { w.janitor(ctx); return nil })
	return g.Wait()
}

// lockDir makes sure that no other worker uses the directory.
func lockDir(dir string) (*os.File, error) {
	f, err := fsutil.Lock(filepath.Join(dir, "worker.lock"), 0)
	if errors.Is(err, fsutil.ErrLocked) {
		err = errors.New("another worker is using it")
	}
	if err != nil {
		return nil, fmt.Errorf("build: data directory %s: %w", dir, err)
	}
	return f, nil
}

// sweep removes what a worker that was killed has left: processes and workspaces.
func (w *Worker) sweep() error {
	if err := killAll(func(all []proc) []proc { return marked(all, w.markPrefix) }); err != nil {
		return fmt.Errorf("build: stale builds: %w", err)
	}
	if err := emptyDir(filepath.Join(w.cfg.DataDir, "work")); err != nil {
		return fmt.Errorf("build: stale workspaces: %w", err)
	}
	stale, err := filepath.Glob(filepath.Join(w.cfg.DataDir, "probe-*"))
	if err != nil {
		return fmt.Errorf("build: stale workspaces: %w", err)
	}
	for _, dir := range stale {
		if err := removeTree(dir); err != nil {
			return fmt.Errorf("build: stale workspaces: %w", err)
		}
	}
	if err := w.mirrors.unlockAll(); err != nil {
		return fmt.Errorf("build: mirrors: %w", err)
	}
	return nil
}

// slot leases and builds, one job after the other, until ctx ends.
func (w *Worker) slot(ctx context.Context, slot int) {
	for w.awaitUse(ctx, slot) {
		job, err := w.lease(ctx, slot)
		if err != nil {
			return // ctx ended
		}
		if job == nil {
			continue
		}
		w.build(ctx, job)
		w.release(job.Deployment)
	}
}

// lease waits for a job. Only one slot asks at a time: a leader takes back every job
// that a worker holds but does not list, so no list may be on its way while another
// answer brings a job. Nil: the slot is no longer in use.
func (w *Worker) lease(ctx context.Context, slot int) (*rpc.Job, error) {
	select {
	case <-w.leasing:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	defer func() { w.leasing <- struct{}{} }()
	b := retry.Backoff{Min: 100 * time.Millisecond, Max: 5 * time.Second}
	quiet := false // told already that something is wrong
	for {
		if used, _ := w.inUse(slot); !used {
			return nil, nil
		}
		began := time.Now()
		job, err := w.askForJob(ctx, slot)
		switch {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case job != nil:
			w.mu.Lock()
			w.holding[job.Deployment] = struct{}{}
			w.mu.Unlock()
			return job, nil
		case err != nil:
			if !quiet {
				w.log.Warn("cannot lease jobs", "slot", slot, "err", err)
				quiet = true
			}
		case time.Since(began) >= time.Second: // a long poll that ended without a job
			b.Reset()
			quiet = false
			continue
		}
		if err := waitToAsk(ctx, &b, err); err != nil {
			return nil, err
		}
	}
}

func (w *Worker) askForJob(ctx context.Context, slot int) (*rpc.Job, error) {
	w.makeRoom()
	if err := w.testForBuilds(ctx); err != nil {
		return nil, err
	}
	w.mu.Lock()
	holding := make([]string, 0, len(w.holding))
	for id := range w.holding {
		holding = append(holding, id)
	}
	w.mu.Unlock()
	slices.Sort(holding)
	ctx, cancel := context.WithTimeout(ctx, leaseWait+callTimeout)
	defer cancel()
	req := rpc.LeaseRequest{Slot: slot, Holding: holding, WaitMS: leaseWait.Milliseconds(), Refs: true, Images: true, Acknowledges: true, ChecksInputs: true, Caches: w.states.all()}
	req.Dockerfiles = w.dockerfileSupport()
	if sandboxed, why := w.Sandboxed(); !sandboxed {
		req.Unsandboxed = why
	}
	return w.cfg.Leader.Lease(ctx, req)
}

func (w *Worker) release(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.holding, id)
}

func (w *Worker) newMark() string { return w.markPrefix + rand.Text() }

// Unsandboxed says why the worker's builds run without a sandbox, or returns "".
func (w *Worker) Unsandboxed() string {
	if w.box.sandboxed() {
		return ""
	}
	return w.box.why
}
