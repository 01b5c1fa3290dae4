package backup

import (
	"context"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/objectstore/layout"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/backup/savedkeys"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// Config describes the object store. Without a Bucket, the service copies nothing.
type Config struct {
	Bucket        objectstore.Bucket
	URL           string // for status
	Cluster       string
	Verify        layout.Verify
	Keys          *savedkeys.Record // nil: they are not checked
	SnapshotEvery time.Duration
	SnapshotsKept int  // at least 1
	Differential  bool // changes are saved between the full snapshots
}

// NewReader returns a reader of the cluster's artifacts in the store.
func (c Config) NewReader() *layout.Reader {
	return &layout.Reader{Bucket: c.Bucket, Cluster: c.Cluster, Verify: c.Verify}
}

// Service keeps the region's directory up to date while this server leads.
type Service struct {
	replica *replica.Replica
	cfg     Config
	caches  source
	states  *stateCache
	nodes   nodeReports
	report  atomic.Pointer[report] // nil unless this server leads with a store
}

// New returns a service that reads artifacts with readBlob.
func New(r *replica.Replica, cfg Config, readBlob func(context.Context, rpc.BlobRequest) ([]byte, error)) *Service {
	return &Service{replica: r, cfg: cfg, caches: readBlob, states: &stateCache{view: r.View}}
}

// Lead runs for one term. Failures of the store are retried, and never end the term.
func (s *Service) Lead(ctx context.Context, t *replica.Term) error {
	if s.cfg.Bucket == nil {
		return nil
	}
	defer s.report.Store(nil)
	jobs := &scheduler{current: s.states.current, secret: s.secret, failing: t.State.Caches.FailedRefills, environment: &environment{
		Config: s.cfg, region: s.replica.Region, caches: s.caches, now: t.Now, random: rand.Uint64, log: s.replica.Logger,
		needsIn: s.needsIn, keysUnsaved: s.keysUnsaved,
		commit: func(ctx context.Context, p raftfsm.StoreAdvance) error {
			_, err := s.replica.Propose(ctx, t.Actor(), raftfsm.TypeStoreAdvance, p)
			return err
		},
	}}
	s.report.Store(jobs.report())
	t.State.Stored.Set(nil, false)
	var published map[starling.Digest]bool
	var reported []want
	for ctx.Err() == nil {
		unreadable := len(jobs.unreadable)
		for artifact, pushed := range t.State.Caches.TakeArrivals() {
			if delete(jobs.unreadable, artifact); pushed {
				jobs.doubt(artifact, true)
			}
		}
		if len(jobs.unreadable) < unreadable { // they count as backlog again, even if the next step is slow
			s.report.Store(jobs.report())
		}
		worked := jobs.step(ctx)
		if wants := jobs.current().wants; worked || !slices.Equal(wants, reported) {
			reported = wants
			s.report.Store(jobs.report())
			if stored := jobs.stored(); stored != nil && (published == nil || !maps.Equal(stored, published)) {
				published = stored
				t.State.Stored.Set(stored, true)
			}
		}
		if !worked {
			if err := retry.Sleep(ctx, idlePause); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

func (s *Service) secret() ([]byte, error) {
	keys, err := s.replica.Sealer.KeysOf(s.replica.Region)
	if err != nil {
		return nil, err
	}
	if len(keys) == 0 {
		return nil, errors.New("the server has no key to encrypt it")
	}
	return keys[0], nil
}

func (s *Service) needsIn(snapshot io.Reader) ([]starling.Digest, error) {
	b, err := raftfsm.ReadBackup(snapshot, s.replica.Region)
	if err != nil {
		return nil, err
	}
	return neededArtifacts(b.View), nil
}

// stateCache computes the wanted artifacts only when goals, releases, artifacts or the homes of apps change.
type stateCache struct {
	view           func() raftfsm.View
	mu             sync.Mutex
	edition        [2]raftfsm.Edition
	wants, foreign []want
	last           raftfsm.View
	revision       uint64
}

func (c *stateCache) current() state {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.view()
	if e := [2]raftfsm.Edition{v.Edition(), v.AppsEdition()}; e != c.edition {
		c.edition, c.wants, c.foreign = e, wanted(v), foreign(v)
	}
	if c.revision == 0 || !v.SameRecords(c.last) {
		c.last = v
		c.revision++
	}
	needs := func() []starling.Digest { return neededArtifacts(v) }
	return state{fence: v.StoreFence(), wants: c.wants, foreign: c.foreign, write: v.WriteSnapshot, revision: c.revision, needs: needs}
}
