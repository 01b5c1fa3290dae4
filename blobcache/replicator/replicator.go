package replicator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/host/selftest"
	"github.com/starlingdeploy/starling/internal/telemetry/tracing"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Control is what a Replicator needs of its region's servers; *rpc.Client satisfies it.
type Control interface {
	Wants(ctx context.Context, index uint64, wait time.Duration) (rpc.Wants, error)
	ReportCache(ctx context.Context, r rpc.CacheReport) error
}

// Bounds of a Replicator.
const (
	lanInFlight      = 16       // chunks on their way, or waited for, from caches of the region
	maxMisses        = 16       // failures in a row, of one artifact's chunks, before it pauses
	patchBufferBytes = 32 << 20 // for chunks being rebuilt from patches
	patchBufferWait  = 60 * time.Second
	plansInFlight    = 2
	reportEvery      = 250 * time.Millisecond // when something changed
	reportIdle       = 5 * time.Second        // when nothing did
	reportTimeout    = 10 * time.Second
	minBackoff       = 250 * time.Millisecond
	maxBackoff       = 15 * time.Second
	defaultPatience  = 20 * time.Second
)

// Config says what a Replicator works with.
type Config struct {
	Name    string // of this cache
	Region  string
	Store   blobcache.Store
	Client  *blobcache.Client
	Control Control
	// Members tells the nodes of the region, this one included; Changed gives a channel
	// that closes at the next change of them.
	Members func() []starling.Node
	Changed func() <-chan struct{}
	// Verify judges an envelope from a peer or from the disk.
	Verify func(envelope []byte, artifact starling.Digest) (*starling.Manifest, error)
	// OutBytes tells the bytes sent to machines for an artifact, for reports.
	OutBytes func(artifact starling.Digest) int64
	// Path measures the connection to a cache of another region; nil: it is not measured.
	Path func(addr string) (rtt time.Duration, loss float64, connections int)
	// Revoked is told which machines the leader has revoked, at each change; nil: nobody is.
	Revoked func(names []string)
	// Egress is told how many caches share it; nil: there is none.
	Egress *blobcache.Egress
	// Patcher applies patches from other regions, and gives them to the Server that
	// shares it; nil: an own one.
	Patcher *blobcache.Patcher
	// ReadBase reads an older chunk that Store lacks from nearby; nil: there is nowhere.
	ReadBase blobcache.ReadChunk
	Logger   *slog.Logger
	// FollowPatience is how long a cache that is second in line for a chunk waits for
	// signs of life of the first before it pulls from another region itself; 0: 2 to 20 s, by size.
	FollowPatience time.Duration

	// Refill stores chunks that no cache delivers or, given none, the manifest. It may be nil.
	Refill func(ctx context.Context, artifact starling.Digest, chunks []starling.Digest) error
	// Pinned is called once, when the first list of wanted artifacts has been pinned. It may be nil.
	Pinned func()
	// SelfTest checks that the store can be written. It may be nil.
	SelfTest func(context.Context) selftest.Result

	Tracer *tracing.Tracer // nil: no spans
}

// Replicator brings to one cache its share of what the region's servers want.
//
// Of the caches of a region, the first R in a chunk's rendezvous order hold it. The
// first pulls it from another region, the rest from the first: about one copy
// crosses the link. What a neighbour holds already is taken from there. Drafts of
// builds under way elsewhere are fetched in the same way ahead of their manifest.
//
// One loop, Run, owns all state; planning, transfers and reports run in a bounded
// number of goroutines that send back results.
type Replicator struct {
	cfg     Config
	buffers *blobcache.Buffers
	follow  progress

	replicas int
	jobs     map[starling.Digest]*job
	working  map[*job]bool            // see working.go
	backlog  []*job                   // the most urgent first
	sorted   []*job                   // by artifact; nil after a change of jobs
	active   map[starling.Digest]bool // chunks in flight, for whichever artifact
	wan, lan int                      // slots in use
	wanBytes int64                    // of chunks requested from other regions
	remotes  map[string]*remote       // by region
	polls    int
	plans    int
	refills  int
	lost     uint64 // Usage().Lost when last looked at

	informed    bool            // wants are known; before, a report would seem to say that all is lost
	reported    rpc.CacheReport // the last one delivered
	reportedAt  time.Time
	leader      string    // of the leader that was reported to
	reportAfter time.Time // not before, after a failure
	reporting   bool
	composedAt  time.Time
	unreported  bool // a job may have changed since then

	reportFailures int // consecutive
	pinsAnnounced  bool

	fault    starling.NodeFault
	excluded []string // other caches; not modified in place

	urgency sync.Map // of jobs' Urgency, by artifact, for those who are not the loop

	wants   chan rpc.Wants
	planned chan plan
	pulled  chan pulled
	polled  chan polled
	sent    chan sent

	refilled chan refilled
}

// sent is the result of delivering a report.
type sent struct {
	report rpc.CacheReport
	err    error
}

// New returns a replicator; Run runs it.
func New(cfg Config) *Replicator {
	if cfg.Patcher == nil {
		cfg.Patcher = blobcache.NewPatcher()
	}
	return &Replicator{
		cfg:     cfg,
		buffers: blobcache.NewBuffers(patchBufferBytes, patchBufferWait),
		follow:  progress{at: map[string]time.Time{}},
		jobs:    map[starling.Digest]*job{},
		working: map[*job]bool{},
		active:  map[starling.Digest]bool{},
		wants:   make(chan rpc.Wants),
		planned: make(chan plan, plansInFlight), // results never block
		pulled:  make(chan pulled, wanInFlight+lanInFlight),
		polled:  make(chan polled, pollsInFlight),
		remotes: map[string]*remote{},
		sent:    make(chan sent, 1),

		refilled: make(chan refilled, refillsInFlight),
	}
}

// Urgency returns how urgently the region's servers want an artifact, and false if
// they do not. Safe for concurrent use; it fits blobcache.ServerConfig.Urgency.
func (r *Replicator) Urgency(artifact starling.Digest) (u blobcache.Urgency, known bool) {
	v, known := r.urgency.Load(artifact)
	u, _ = v.(blobcache.Urgency)
	return u, known
}

// Run works until ctx ends, then returns nil when all it began has stopped.
func (r *Replicator) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		r.watchWants(ctx)
		return nil
	})
	g.Go(func() error {
		r.loop(ctx, g)
		return nil
	})
	if err := g.Wait(); err != nil {
		return fmt.Errorf("replicate: %w", err)
	}
	return nil
}

// watchWants keeps a blocking query for the region's wants open.
func (r *Replicator) watchWants(ctx context.Context) {
	var index uint64
	var revoked []string
	failures := 0
	for ctx.Err() == nil {
		w, err := r.cfg.Control.Wants(ctx, index, rpc.MaxWait)
		if err != nil {
			if failures == 0 && ctx.Err() == nil {
				r.cfg.Logger.Info("cannot determine what to cache; retrying", "error", err)
			}
			_ = retry.Sleep(ctx, retry.Pause(failures, minBackoff, maxBackoff))
			failures++
			continue
		}
		failures, index = 0, w.Index
		if r.cfg.Revoked != nil && w.Revoked != nil && !slices.Equal(revoked, w.Revoked) {
			revoked = w.Revoked
			r.cfg.Revoked(revoked)
		}
		select {
		case r.wants <- w:
		case <-ctx.Done():
		}
	}
}

func (r *Replicator) loop(ctx context.Context, g *errgroup.Group) {
	tick := time.NewTicker(reportEvery)
	defer tick.Stop()
	defer r.unfollowAll()
	changed, tested := r.cfg.Changed(), r.watchHealth(ctx, g)
	for {
		select {
		case <-ctx.Done():
			return
		case w := <-r.wants:
			r.want(w)
			r.sorted = nil
			r.wakeAll()
		case <-changed:
			changed = r.cfg.Changed()
			r.shareEgress()
			r.replanForMembers()
		case p := <-r.planned:
			r.install(p)
			r.wake(p.job)
		case p := <-r.pulled:
			r.finish(p)
			r.wake(p.job)
		case p := <-r.polled:
			r.finishPoll(p)
		case f := <-r.refilled:
			r.finishRefill(f)
			r.wake(f.job)
		case result := <-tested:
			r.setHealth(result)
			r.wakeAll()
		case s := <-r.sent:
			r.delivered(s)
		case <-tick.C:
			if lost := r.cfg.Store.Usage().Lost; lost != r.lost {
				r.lost = lost
				for _, j := range r.jobs {
					j.rereadManifest = j.build == ""
				}
				r.replanAll()
			}
			r.report(ctx, g)
		}
		r.start(ctx, g)
		r.announcePins()
		r.endSpans()
		if r.completed() {
			r.report(ctx, g)
		}
		r.dropResting()
	}
}

// want takes over a new list of wanted artifacts and drafts.
func (r *Replicator) want(w rpc.Wants) {
	r.informed = true
	r.shareEgress()
	if w.Reign != r.leader {
		r.leader, r.reportedAt, r.reportAfter = w.Reign, time.Time{}, time.Time{}
	}
	wanted := make(map[starling.Digest]bool, len(w.Wants)+len(w.Drafts))
	for _, one := range w.Wants {
		wanted[one.Artifact] = true
		j := r.jobs[one.Artifact]
		if j == nil {
			j = r.built(one)
		}
		j.sources, j.urgency, j.base = one.Sources, blobcache.Urgency{Priority: one.Priority, Deadline: one.Deadline}, one.Base
		r.traceFor(j, one.Deployment)
		if was, known := r.Urgency(one.Artifact); !known || was != j.urgency {
			r.urgency.Store(one.Artifact, j.urgency)
		}
	}
	for _, one := range w.Drafts[:min(len(w.Drafts), rpc.MaxDrafts)] {
		r.wantDraft(one, wanted)
	}
	for artifact, j := range r.jobs {
		if !wanted[artifact] {
			j.endSpan()
			j.unfollow()
			if j.refill.cancel != nil {
				j.refill.cancel()
			}
			r.cfg.Store.Pin(artifact, nil)
			delete(r.jobs, artifact)
			r.urgency.Delete(artifact)
		}
	}
	if replicas := max(w.Replicas, 1); replicas != r.replicas {
		r.replicas = replicas
		r.replanAll()
	}
	r.exclude(w.Excluded)
	for _, one := range w.Wants {
		if one.Deployment != "" && len(r.excluded) > 0 {
			r.substitute(r.jobs[one.Artifact])
		}
	}
}

// shareEgress takes this cache's part among those that live, once it can know them.
func (r *Replicator) shareEgress() {
	if r.informed && r.cfg.Egress != nil {
		r.cfg.Egress.SetCaches(len(blobcache.CachesOf(r.cfg.Members()).Names))
	}
}

// replanAll has every share computed anew. What is being waited for inside the
// region is let go, since somebody else may be the one to wait for now.
func (r *Replicator) replanAll() {
	for _, j := range r.jobs {
		j.replan()
	}
	r.wakeAll()
}

// replanForMembers is replanAll, except for complete shares among the same caches. Most changes are those of workers.
func (r *Replicator) replanForMembers() {
	caches := blobcache.CachesOf(r.cfg.Members()).Names
	for _, j := range r.jobs {
		if !j.hold().Complete || !slices.Equal(j.caches, caches) {
			j.replan()
		}
	}
	r.wakeAll()
}

func (r *Replicator) unfollowAll() {
	for _, j := range r.jobs {
		j.unfollow()
	}
}

// install begins the pulls of a finished plan.
func (r *Replicator) install(p plan) {
	r.plans--
	j := p.job
	if r.jobs[j.artifact] != j { // not wanted any more, or wanted anew
		if r.jobs[p.artifact] == nil {
			r.cfg.Store.Pin(p.artifact, nil)
		}
		return
	}
	j.planning = false
	j.wanBytes += p.wanBytes
	if p.artifact != j.artifact {
		return // of the draft, and there is a manifest now
	}
	if p.chunks != nil {
		j.chunks, j.read = p.chunks, p.read
	}
	if p.err != nil {
		r.fail(j, p.err)
		return
	}
	if j.build != "" { // there is always something missing of what grows
		j.failures, j.problem = 0, ""
	}
	j.adopt(p)
}

// finish takes the result of one pull.
func (r *Replicator) finish(p pulled) {
	delete(r.active, p.digest)
	if p.request == nil {
		r.lan--
		p.job.lan--
	} else {
		r.finishWAN(p)
	}
	if p.err == nil && !p.stalled {
		r.got(p.digest)
	}
	j := p.job
	if r.jobs[j.artifact] != j {
		return
	}
	switch {
	case p.stalled, p.busy > 0: // to be requested from another region
		j.wanQueue = append(j.wanQueue, p.digest)
	case errors.Is(p.err, context.Canceled): // let go for another plan
	case p.err != nil && r.active[p.digest]: // another region is still being asked
	case p.err != nil:
		r.fail(j, p.err)
	default:
		j.misses = 0
	}
}

// got notes that a chunk is held, for all that want it.
func (r *Replicator) got(d starling.Digest) {
	for j := range r.working {
		j.got(d)
	}
}

// fail notes what went wrong with a job. It goes on with its other chunks, unless
// they would fail as well, and is then planned anew after a while.
func (r *Replicator) fail(j *job, err error) {
	switch {
	case j.problem != "":
	case j.build != "":
		r.cfg.Logger.Info("cannot prefetch for a build; retrying", "deployment", j.build, "error", err)
	default:
		r.cfg.Logger.Warn("cannot replicate; retrying", "artifact", j.artifact.String(), "error", err)
	}
	j.problem = starling.Clip(cmp.Or(j.refill.problem, err.Error()), starling.MaxReasonBytes)
	j.failed = true
	j.again = max(j.again, blobcache.AskAgainAfter(err))
	var own *storeError
	if j.misses++; errors.As(err, &own) || j.misses >= maxMisses {
		j.clearQueues()
	}
	j.refill.due = j.build == "" && own == nil
}
