package soak

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// fillArtifacts fills the region's table of artifact records, which otherwise grows for 20,000 deployments.
// The fillers belong to an app, so that their records are nearly as large as those that replace them.
func fillArtifacts(ctx context.Context, w *rig.Cluster, a *app, tell trial.Progress) error {
	const (
		fillers  = raftfsm.MaxArtifactsPerRegion + 1 // the last one shows that the table drops records
		perBatch = 11_000                            // manifests that fit on the cache's disk
	)
	if err := a.apply(ctx, release); err != nil {
		return err
	}
	for first := 0; first < fillers; first += perBatch {
		g, batch := errgroup.WithContext(ctx)
		g.SetLimit(32)
		for i := first; i < min(first+perBatch, fillers) && batch.Err() == nil; i++ {
			g.Go(func() error { return a.registerEmptyFile(batch, strconv.Itoa(i)) })
			tell.Tell("filling", float64(i), fillers, "artifacts")
		}
		if err := cmp.Or(g.Wait(), ctx.Err()); err != nil {
			return err
		}
		if err := emptyCache(ctx, w, a); err != nil {
			return err
		}
	}
	all, err := a.cluster.API.Artifacts(ctx)
	if err == nil && len(all) != raftfsm.MaxArtifactsPerRegion {
		return trial.Wrong(fmt.Errorf("the region has %d records after %d artifacts, instead of %d", len(all), fillers, raftfsm.MaxArtifactsPerRegion))
	}
	return err
}

func (a *app) registerEmptyFile(ctx context.Context, name string) error {
	m := starling.Manifest{Version: starling.ManifestVersion, Chunker: artifact.ChunkerName, Files: []starling.File{{Path: name, Kind: starling.KindFile, Mode: 0o644}}}
	_, err := rig.Register(ctx, a.cluster.API, a.name(), &m)
	return err
}

// emptyCache restarts the cache without its blobs. It would keep the fillers' manifests for an hour, and a full disk hides growth.
func emptyCache(ctx context.Context, w *rig.Cluster, a *app) error {
	cache := w.WithRole(starling.RoleCache)[0]
	if err := cache.Signal(syscall.SIGTERM, roundTimeout); err != nil {
		return err
	}
	if err := os.RemoveAll(filepath.Join(cache.DataDir(), "blobs")); err != nil {
		return err
	}
	if err := w.StartOne(cache); err != nil {
		return err
	}
	probe := []byte("probe")
	return rig.Eventually(ctx, pollEvery, roundTimeout, func() error { return a.cluster.API.PutChunk(ctx, starling.DigestOf(probe), probe) })
}
