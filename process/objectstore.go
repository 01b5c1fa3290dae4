package process

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/starlingdeploy/starling/blobcache/refill"
	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/objectstore/layout"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/backup"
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
