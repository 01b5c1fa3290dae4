package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/blobcache/refill"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/node/doctor"
	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/objectstore/backupcheck"
	"github.com/starlingdeploy/starling/objectstore/layout"
	"github.com/starlingdeploy/starling/objectstore/watch"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/server/backup"
	"github.com/starlingdeploy/starling/server/backup/savedkeys"
)

// backupConfig returns the zero Config if there is no store.
func (p *Process) backupConfig() (backup.Config, error) {
	s := p.cfg.store
	if s == nil {
		return backup.Config{}, nil
	}
	bucket, err := p.cfg.openBucket()
	return backup.Config{
		Bucket: p.store.watch.Observe(bucket), Keys: p.store.keys,
		URL: s.block.URL, Cluster: p.Credentials().Identity.Cluster, Verify: p.verifiedManifest,
		SnapshotEvery: s.snapshotEvery, SnapshotsKept: s.snapshotsKept, Differential: s.block.SnapshotEvery == "",
	}, err
}

// backupSource returns nil if there is no store.
func (p *Process) backupSource() (refill.Source, error) {
	c, err := p.backupConfig()
	if err != nil || c.Bucket == nil {
		return nil, err
	}
	return c.NewReader(), nil
}

// ObjectStore is an object_store block, for commands that run without an agent.
type ObjectStore struct{ settings settings }

// LoadObjectStore reads the block from an agent file, which need contain nothing else.
func LoadObjectStore(file string) (*ObjectStore, error) {
	c, err := Load([]string{file})
	if err != nil {
		return nil, err
	}
	if c.ObjectStore == nil {
		return nil, starling.Invalidf("--object-store", "%s has no object_store block", file)
	}
	o := &ObjectStore{}
	return o, c.located(cmp.Or(c.readOutbound(&o.settings), c.readObjectStore(&o.settings), o.settings.checkStoreFiles()))
}

// Probe returns a test of access to the store, without contacting it.
func (o *ObjectStore) Probe() (*objectstore.Probe, error) {
	bucket, err := o.settings.openBucket()
	return &objectstore.Probe{Config: o.settings.store.bucket, Bucket: bucket}, err
}

// Files returns what a host installs to use the store.
func (o *ObjectStore) Files() (rpc.StoreFiles, error) { return o.settings.store.block.export() }

// OpenSnapshot is layout.OpenNewest, with keys in the form that key files have.
func (o *ObjectStore) OpenSnapshot(ctx context.Context, cluster, from string, keysOf func(region string) ([]string, error)) (string, io.Reader, error) {
	bucket, err := o.settings.openBucket()
	if err != nil {
		return "", nil, err
	}
	return layout.OpenNewest(ctx, bucket, cluster, from, snapshotSecrets(keysOf))
}

func snapshotSecrets(keysOf func(region string) ([]string, error)) layout.Secrets {
	return func(region string) (secrets [][]byte, _ error) {
		texts, err := keysOf(region)
		for n, text := range texts {
			key, err := parseKey(fmt.Sprintf("key %d of region %s", n+1, region), text)
			if err == nil {
				key, err = secretKey(key, region)
			}
			if err != nil {
				return nil, err
			}
			secrets = append(secrets, key)
		}
		return secrets, err
	}
}

const (
	storeReportEvery  = 2 * time.Second
	unusedReportEvery = 30 * time.Second // while neither this node nor its leader has a store
)

// storeHealth is what a server or cache knows about its part in backups.
type storeHealth struct {
	watch          *watch.Watch      // nil without a store
	keys           *savedkeys.Record // nil except on a server
	leaderHasStore atomic.Bool
}

// watchStore starts the probes of the object store and the reports to the leader. It precedes the roles that use the store.
func (p *Process) watchStore(ctx context.Context, g *errgroup.Group) error {
	if s := p.cfg.store; s != nil {
		bucket, err := p.cfg.openBucket()
		if err != nil {
			return err
		}
		p.store.watch = &watch.Watch{Bucket: bucket, Cluster: p.Credentials().Identity.Cluster, CredentialsFile: s.block.CredentialsFile}
		g.Go(func() error { return p.store.watch.Run(ctx) })
	}
	if p.cfg.server != nil && p.cfg.configDir != "" {
		p.store.keys = &savedkeys.Record{ConfigDir: p.cfg.configDir, DataDir: p.cfg.dataDir, Needed: p.neededKeys}
	}
	g.Go(func() error {
		for pause := storeReportEvery; retry.Sleep(ctx, pause) == nil; {
			if err := p.reportStore(ctx); err != nil {
				p.log.Debug("cannot report on the object store", "err", err)
			}
			if pause = storeReportEvery; p.store.watch == nil && !p.store.leaderHasStore.Load() {
				pause = unusedReportEvery
			}
		}
		return nil
	})
	return nil
}

func (p *Process) reportStore(ctx context.Context) (keysErr error) {
	ctx, cancel := context.WithTimeout(ctx, reportWithin)
	defer cancel()
	s := &p.store
	report := rpc.StoreReport{Configured: s.watch != nil}
	if s.watch != nil {
		if err := s.watch.Err(); err != nil {
			report.Error = fmt.Sprintf("%.4000s", err)
		}
	}
	if s.keys != nil {
		report.SavedKeys, keysErr = s.keys.Saved()
	}
	advice, err := rpc.RouteStoreReport.Call(ctx, p.Servers, report)
	if s.watch != nil && err == nil {
		s.watch.SetSample(advice.Sample)
	}
	if err == nil {
		s.leaderHasStore.Store(advice.Configured)
	}
	if s.keys != nil && err == nil {
		err = s.keys.Learn(advice.SavedKeys)
	}
	return errors.Join(keysErr, err)
}

// neededKeys implements savedkeys.Record.Needed. Every seal key counts, because secrets may be encrypted with any of them.
func (p *Process) neededKeys() (ids []string, _ error) {
	gossip := p.pool.OwnKeys()[0]
	keys, err := readSealKeys(p.live.Load().server.sealKeyFile)
	if len(keys) == 0 {
		keys = [][]byte{gossip}
	}
	for _, key := range keys {
		ids = append(ids, savedkeys.Encryption.ID(key))
	}
	return append(ids, savedkeys.Gossip.ID(gossip), savedkeys.CA.ID(p.Credentials().Root())), err
}

// findings are for `starling doctor`. The agent runs these checks, because the command has another user and environment.
func (s *storeHealth) findings(ctx context.Context) doctor.Findings {
	access := doctor.Finding{Check: "object store", Status: doctor.OK, Detail: "this agent can list and read it"}
	if s.watch == nil {
		if !s.leaderHasStore.Load() {
			return nil
		}
		access.Status, access.Detail, access.Fix = doctor.Warning, "this agent has no object_store block", watch.FixBlock
	} else if err := s.watch.Probe(ctx); err != nil {
		access.Status, access.Detail, access.Fix = doctor.Failed, err.Error(), watch.FixAccess
	}
	if s.keys == nil {
		return doctor.Findings{access}
	}
	keys := doctor.Finding{Check: "backup", Status: doctor.OK, Detail: "the region's keys were saved"}
	if err := s.keys.Check(nil); err != nil {
		keys.Status, keys.Detail, keys.Fix = doctor.Warning, err.Error(), savedkeys.Fix
	}
	return doctor.Findings{access, keys}
}

// MaxSnapshotAge is the age from which the newest snapshot shows that backups have stopped.
func (o *ObjectStore) MaxSnapshotAge() time.Duration {
	return 2 * max(time.Hour, o.settings.store.snapshotEvery)
}

// NewChecker returns a checker that trusts the manifests that a restored cache would trust. The caller sets MissingKeys.
func (o *ObjectStore) NewChecker(ca *pki.CA, keysOf func(region string) ([]string, error)) (*backupcheck.Checker, error) {
	bucket, err := o.settings.openBucket()
	if err != nil {
		return nil, err
	}
	// This certificate stays in memory. Issuing it also shows that the CA can still sign.
	cert, key, err := ca.Issue(pki.Request{Name: "check", Region: "check", Roles: []starling.Role{starling.RoleCache}}, time.Now())
	if err != nil {
		return nil, err
	}
	as, err := pki.Load(ca.Trust().PEM(), cert, key)
	if err != nil {
		return nil, err
	}
	verify := func(envelope []byte, digest starling.Digest) (*starling.Manifest, error) {
		m, _, err := artifact.Verify(envelope, digest, as)
		return m, err
	}
	return &backupcheck.Checker{Bucket: bucket, Cluster: ca.Cluster(), Secrets: snapshotSecrets(keysOf), Verify: verify}, nil
}
