package node

import (
	"cmp"
	"errors"
	"reflect"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclwrite"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/internal/config/units"
	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Defaults and bounds of snapshots in the object store.
const (
	defaultSnapshotEvery = "1h"
	maxSnapshotEvery     = 7 * 24 * time.Hour
	defaultSnapshotsKept = 24
	maxSnapshotsKept     = 1000
)

// ObjectStoreBlock names the store that servers write artifacts and snapshots to, and that caches refill from.
type ObjectStoreBlock struct {
	URL             string `hcl:"url"`
	Endpoint        string `hcl:"endpoint,optional"`
	Region          string `hcl:"region,optional"`
	CA              string `hcl:"ca,optional"`               // default: the system's
	CredentialsFile string `hcl:"credentials_file,optional"` // default: the environment
	InstanceRole    bool   `hcl:"instance_role,optional"`
	VirtualHost     bool   `hcl:"virtual_host,optional"`
	Encryption      string `hcl:"encryption,optional"`
	KMSKeyID        string `hcl:"kms_key_id,optional"`
	SnapshotEvery   string `hcl:"snapshot_every,optional"`
	SnapshotsKept   *int   `hcl:"snapshots_kept,optional"`
}

type storeSettings struct {
	block         ObjectStoreBlock
	bucket        objectstore.Config
	snapshotEvery time.Duration
	snapshotsKept int
}

func (c *Config) readObjectStore(s *settings) error {
	b := c.ObjectStore
	if b == nil {
		return nil
	}
	every, err := units.ParseDuration(cmp.Or(b.SnapshotEvery, defaultSnapshotEvery))
	if err != nil || every < time.Second || every > maxSnapshotEvery {
		return starling.Invalidf("object_store.snapshot_every", "%q: want a duration between 1s and 7d", b.SnapshotEvery)
	}
	kept := *cmp.Or(b.SnapshotsKept, new(defaultSnapshotsKept))
	if kept < 1 || kept > maxSnapshotsKept {
		return starling.Invalidf("object_store.snapshots_kept", "%d is not between 1 and %d", kept, maxSnapshotsKept)
	}
	s.store = &storeSettings{block: *b, snapshotEvery: every, snapshotsKept: kept, bucket: objectstore.Config{
		URL: b.URL, Endpoint: b.Endpoint, Region: b.Region, CredentialsFile: b.CredentialsFile, InstanceRole: b.InstanceRole,
		VirtualHost: b.VirtualHost, Encryption: b.Encryption, KMSKeyID: b.KMSKeyID,
	}}
	return s.store.bucket.Check()
}

// openBucket does not contact the store.
func (s *settings) openBucket() (objectstore.Bucket, error) {
	transport, err := s.transportTrusting("object_store.ca", s.store.block.CA)
	if err != nil {
		return nil, err
	}
	return s.store.bucket.Open(transport)
}

// checkStoreFiles skips the environment, because that of `agent validate` is not the service's.
func (s *settings) checkStoreFiles() error {
	if s.store == nil {
		return nil
	}
	if _, err := s.openBucket(); err != nil || s.store.block.CredentialsFile == "" {
		return err
	}
	return s.store.bucket.CheckCredentials()
}

// export returns the block and the used parts of its files, in the form that another host installs.
func (b ObjectStoreBlock) export() (files rpc.StoreFiles, err error) {
	take := func(file *string, installedAs string) []byte {
		if *file == "" {
			return nil
		}
		text, readErr := input.ReadFile(*file)
		*file, err = installedAs, errors.Join(err, readErr)
		return text
	}
	files.Credentials = objectstore.UsedCredentials(take(&b.CredentialsFile, rpc.StoreCredentialsFile))
	files.CA = objectstore.UsedCertificates(take(&b.CA, rpc.StoreCAFile))
	block := gohcl.EncodeAsBlock(b, "object_store")
	for field, value := range reflect.ValueOf(b).Fields() {
		if name, _, _ := strings.Cut(field.Tag.Get("hcl"), ","); value.IsZero() {
			block.Body().RemoveAttribute(name)
		}
	}
	files.Block = hclwrite.Format(block.BuildTokens(nil).Bytes())
	return files, err
}
