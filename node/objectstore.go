package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/blobcache/refill"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/node/doctor"
	"github.com/starlingdeploy/starling/objectstore/watch"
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
