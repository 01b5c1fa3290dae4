package node

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/objectstore/backupcheck"
	"github.com/starlingdeploy/starling/objectstore/layout"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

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
