package layout

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Secrets returns the sealing keys of a region, or none.
type Secrets func(region string) ([][]byte, error)

// candidate is a directory that has snapshots.
type candidate struct {
	snapshots []Snapshot // newest first
	secrets   [][]byte
}

// OpenNewest returns the key and content of a cluster's newest snapshot whose key starts with from. It does not choose
// between directories, because the newest may be that of a restore drill. Nor does it fall back to an older snapshot.
func OpenNewest(ctx context.Context, b objectstore.Bucket, cluster, from string, secrets Secrets) (string, io.Reader, error) {
	found, err := candidates(ctx, b, cluster, from, secrets)
	if err != nil {
		return "", nil, err
	}
	if len(found) == 0 {
		return "", nil, starling.Advise(fmt.Errorf("%w: the object store has no snapshot of cluster %s", starling.ErrNotFound, cluster),
			"check the store's url, and --from")
	}
	found = slices.DeleteFunc(found, func(c candidate) bool { return !slices.ContainsFunc(c.snapshots, c.opens) })
	if len(found) == 0 {
		err := fmt.Errorf("%w: the object store has snapshots of cluster %s, but the offline keys open none", starling.ErrNotFound, cluster)
		return "", nil, starling.Advise(err, "check that the offline folder belongs to this cluster, and has the region's seal key")
	}
	if len(found) > 1 {
		var names []string
		for _, c := range found {
			names = append(names, fmt.Sprintf("%s (last snapshot %s)", c.snapshots[0].Dir, c.snapshots[0].Time().Format("2006-01-02 15:04:05 MST")))
		}
		return "", nil, starling.Advise(fmt.Errorf("%w: several directories have snapshots: %s", starling.ErrConflict, strings.Join(names, ", ")),
			"each region and each restore has its own: choose one with --from DIRECTORY")
	}
	c := found[0]
	content, err := c.snapshots[0].Get(ctx, b, c.secrets)
	if i := slices.IndexFunc(c.snapshots[1:], c.opens); err != nil && i >= 0 {
		err = starling.Advise(err, "to use an older snapshot, add --from %s", c.snapshots[1+i].Key())
	}
	return c.snapshots[0].Key(), content, err
}

func (c candidate) opens(s Snapshot) bool { return s.OpensWith(c.secrets) }

// OpensWith reports whether the snapshot's key is among secrets.
func (s Snapshot) OpensWith(secrets [][]byte) bool { return s.secretAmong(secrets) != nil }

// Snapshots lists the snapshots whose keys start with from, newest first.
func (d Directory) Snapshots(ctx context.Context, b objectstore.Bucket, from string) (found []Snapshot, _ error) {
	if valid := starling.CheckName("region", d.Region()) == nil; !valid {
		return nil, nil
	}
	keys, err := b.List(ctx, string(d)+"snapshots/", objectstore.Recursive)
	if err != nil {
		return nil, err
	}
	slices.Sort(keys)
	for _, key := range slices.Backward(keys) {
		if s, ok := d.ParseSnapshot(key); ok && key == s.Key() && strings.HasPrefix(key, from) {
			found = append(found, s)
		}
	}
	return found, nil
}

func candidates(ctx context.Context, b objectstore.Bucket, cluster, from string, secrets Secrets) (found []candidate, _ error) {
	dirs, err := Directories(ctx, b, cluster)
	if err != nil {
		return nil, err
	}
	for _, dir := range dirs {
		var c candidate
		if c.snapshots, err = dir.Snapshots(ctx, b, from); err != nil {
			return nil, err
		}
		if len(c.snapshots) == 0 {
			continue
		}
		if c.secrets, err = secrets(dir.Region()); err != nil {
			return nil, err
		}
		found = append(found, c)
	}
	return found, nil
}
