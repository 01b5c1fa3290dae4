package node

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/blobcache/refill"
	"github.com/starlingdeploy/starling/blobcache/replicator"
	"github.com/starlingdeploy/starling/blobcache/upkeep"
	"github.com/starlingdeploy/starling/internal/host/selftest"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/transport"
)

// runCache is the cache role: it stores chunks, serves them, and brings here what the
// region's servers want.
func (p *Process) runCache(ctx context.Context, g *errgroup.Group) error {
	log := p.log.With("part", "cache")
	backup, err := p.backupSource()
	if err != nil {
		return err
	}
	store, err := blobcache.OpenStore(filepath.Join(p.cfg.dataDir, "blobs"), p.cfg.cache.maxBytes, log)
	if err != nil {
		return err
	}
	var source blobcache.Source = store
	if p.releases != nil {
		source = both{store: store, releases: p.releases}
	}
	patcher := blobcache.NewPatcher()
	others := blobcache.NewRegion(p.blobs, func() []starling.Node {
		return slices.DeleteFunc(p.members.Members(), func(n starling.Node) bool { return n.Name == p.cfg.name })
	}, p.cfg.replicas)
	readBase := func(ctx context.Context, d starling.Digest, buf []byte) ([]byte, error) {
		// A base is optional. With this cache in the group, even the only neighbour is given up.
		return others.Chunk(blobcache.Among(ctx, blobcache.CachesOf(p.members.Members()).Group()), d, buf)
	}
	egress := blobcache.NewEgress(p.cfg.cache.egressBytesPerSecond, p.cfg.uploadBytesPerSecond)
	egress.SetRegions(p.cfg.cache.egressTo)
	p.onReload(func(s *settings) error { return store.Resize(s.cache.maxBytes) }, "cache.max_bytes")
	p.onReload(func(s *settings) error {
		egress.Set(s.cache.egressBytesPerSecond, s.uploadBytesPerSecond)
		egress.SetRegions(s.cache.egressTo)
		return nil
	}, "cache.egress", "cache.egress_to", "limits.upload")
	var replication *replicator.Replicator
	server := blobcache.NewServer(blobcache.ServerConfig{
		Region: p.cfg.region, Source: source, Store: store, Account: p.account, Relay: p.relay, Load: p.load, Logger: log,
		VerifyManifest: func(envelope []byte, artifact starling.Digest) error {
			_, _, err := p.verify(envelope, artifact)
			return err
		},
		Patcher: patcher, ReadBase: readBase, Upload: egress.Limit(), UploadTo: egress.LimitTo,
		Urgency: func(artifact starling.Digest) (blobcache.Urgency, bool) { return replication.Urgency(artifact) },
	})
	var revoked func([]string)
	if p.cfg.server == nil && p.cfg.machine == nil { // those have the roster, or the feed
		revoked = p.revoke
	}
	refiller := refill.Config{Store: store, Verify: p.verifiedManifest, Client: p.blobs, Machines: p.Servers.Holders, Backup: backup}
	tasks := upkeep.Config{Store: store, Others: others, Verify: p.verifiedManifest, Listed: p.Servers.ListedArtifacts, Logger: log}
	replication = replicator.New(replicator.Config{
		Name: p.cfg.name, Region: p.cfg.region, Path: p.endpoint.BlobPath, Store: store, Client: p.blobs, Control: p.Servers, Revoked: revoked,
		Members: p.members.Members, Changed: p.members.Changed, SelfTest: selftest.NewDisk(store.TempDir()).Test,
		Verify: p.verifiedManifest, Refill: refiller.Fill, Pinned: store.SuspendEviction(),
		OutBytes: server.OutBytes, Egress: egress, Tracer: p.tracer, Patcher: patcher, ReadBase: readBase, Logger: log,
	})
	g.Go(func() error {
		parts, ctx := errgroup.WithContext(ctx)
		parts.Go(func() error { return server.Serve(ctx, p.accept(transport.KindBlob)) })
		parts.Go(func() error { return replication.Run(ctx) })
		tasks.Run(ctx)
		return errors.Join(parts.Wait(), store.Close())
	})
	if p.cfg.server == nil && !p.cfg.embedded() {
		g.Go(func() error { return keepHeapSmall(ctx) })
	}
	return p.metrics.Register(blobcache.Metrics(store, server))
}
