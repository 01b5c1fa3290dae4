package process

import (
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/objectstore/backupcheck"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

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
