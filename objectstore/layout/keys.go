// Package layout defines what Starling keeps in an object store, and reads it back. server/backup writes it.
//
// Each incarnation of a region has a directory, CLUSTER/REGION/DATE-RANDOM/, with these objects:
//
//	chunks/XX/DIGEST.TAG     a chunk, or the signed envelope of a manifest
//	indexes/XX/DIGEST.TAG    a list: the envelope of the artifact DIGEST, then its chunks; written after them
//	snapshots/NAME.pins      a list: the artifacts that the snapshot needs, beyond its base's; written before it
//	snapshots/NAME.snapshot  the region's state or its differences from a base, compressed and encrypted
//	garbage/TAG              a list: chunks and indexes that are being deleted
//
// TAG is random, so a key is never used again after its object was deleted. A delayed deletion therefore cannot remove
// a later copy of the same content.
package layout

import (
	"context"
	"encoding/hex"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	maxDirectories = 1024 // of one cluster name
	timeFormat     = "20060102T150405Z"
)

// Directory is the prefix of one writer's keys. It ends with a slash.
type Directory string

// NewDirectory returns the directory for a new incarnation of a region.
func NewDirectory(cluster, region string, now time.Time, random uint64) Directory {
	return Directory(fmt.Sprintf("%s/%s/%s-%016x/", cluster, region, now.UTC().Format(timeFormat), random))
}

// Region returns the name of the directory's region.
func (d Directory) Region() string { return path.Base(path.Dir(path.Clean(string(d)))) }

// Directories lists the directories of all clusters with a name, newest first.
func Directories(ctx context.Context, b objectstore.Bucket, cluster string) ([]Directory, error) {
	level := []Directory{Directory(cluster + "/")}
	for range 2 { // regions, then incarnations
		var next []Directory
		for _, parent := range level {
			keys, err := b.List(ctx, string(parent), objectstore.Shallow)
			if err != nil {
				return nil, err
			}
			for _, key := range keys {
				if strings.HasSuffix(key, "/") && key != string(parent) {
					next = append(next, Directory(key))
				}
			}
			if len(next) > maxDirectories {
				return nil, fmt.Errorf("%s/ has more than %d directories", cluster, maxDirectories)
			}
		}
		level = next
	}
	slices.SortFunc(level, func(a, b Directory) int { return strings.Compare(path.Base(string(b)), path.Base(string(a))) })
	return level, nil
}

// Kind is the type of the object that a Ref names.
type Kind byte

// These values are stored in lists.
const (
	Chunk Kind = 0
	Index Kind = 1
)

// Ref names one copy of a chunk or an index within a directory.
type Ref struct {
	Kind   Kind
	Digest starling.Digest
	Tag    uint64
}

// Prefix returns the prefix of all keys of a kind.
func (d Directory) Prefix(k Kind) string {
	if k == Index {
		return string(d) + "indexes/"
	}
	return string(d) + "chunks/"
}

func (d Directory) copiesPrefix(k Kind, digest starling.Digest) string {
	name := digest.Hex()
	return d.Prefix(k) + name[:2] + "/" + name
}

// Key returns the key of a chunk or an index.
func (d Directory) Key(r Ref) string {
	return fmt.Sprintf("%s.%016x", d.copiesPrefix(r.Kind, r.Digest), r.Tag)
}

// ParseKey is the inverse of Key.
func (d Directory) ParseKey(key string) (r Ref, ok bool) {
	name, suffix, _ := strings.Cut(path.Base(key), ".")
	digest, digestErr := hex.DecodeString(name)
	tag, tagErr := strconv.ParseUint(suffix, 16, 64)
	if digestErr != nil || tagErr != nil || len(digest) != len(r.Digest) {
		return r, false
	}
	r = Ref{Digest: starling.Digest(digest), Tag: tag}
	if strings.HasPrefix(key, d.Prefix(Index)) {
		r.Kind = Index
	}
	return r, d.Key(r) == key
}

// GarbagePrefix returns the prefix of all garbage lists.
func (d Directory) GarbagePrefix() string { return string(d) + "garbage/" }

// GarbageKey returns the key of a garbage list.
func (d Directory) GarbageKey(tag uint64) string {
	return fmt.Sprintf("%s%016x", d.GarbagePrefix(), tag)
}
