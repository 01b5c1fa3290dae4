package worker

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/artifact/oci"
	"github.com/starlingdeploy/starling/internal/builds/patchbase"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	parallelPacks = 3
	// maxWaitingPacks exceeds the packs of any image, so slow caches never stall the connection to the registry.
	maxWaitingPacks = 1 << 16
)

// addWhilePulling imports one architecture of src into dir with split layers, and uploads each file as soon as it is complete.
// Their final order is not known by then, so each file is cut into its own chunks.
func (p *packer) addWhilePulling(ctx context.Context, src *oci.Source, arch, dir string) error {
	before := p.beforeFor(arch)
	if p.w.cfg.Artifacts == nil {
		before = nil
	}
	load := loadOlder(p.w.cfg.Artifacts, before, p.layers)
	g, ctx := errgroup.WithContext(ctx)
	complete := make(chan string, maxWaitingPacks)
	g.Go(func() error {
		defer close(complete)
		_, err := src.ImportSplit(ctx, arch, dir, func(name string) {
			select {
			case complete <- name:
			case <-ctx.Done():
			}
		})
		return err
	})
	var mu sync.Mutex
	parts := map[string]*starling.Manifest{}
	for range parallelPacks {
		g.Go(func() error {
			for name := range complete {
				packing := artifact.Packing{Index: p.w.chunkIndex, Skip: func(other string) bool { return !strings.HasPrefix(name+"/", other+"/") }}
				up := p.uploader(ctx)
				up.older = patchbase.New(before, &packing, load)
				m, err := packDir(up, &packing, dir)
				if err != nil {
					return fmt.Errorf("packing %s: %w", p.what, err)
				}
				mu.Lock()
				parts[name], p.newBytes = m, p.newBytes+up.newBytes.Load()
				mu.Unlock()
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	p.trees[arch] = joinParts(parts)
	return p.trees[arch].Validate()
}

func packDir(up *uploader, packing *artifact.Packing, dir string) (*starling.Manifest, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	return up.pack(packing, root)
}

// joinParts makes one manifest of those of single files, by path. Each also lists the directories above its file.
func joinParts(parts map[string]*starling.Manifest) *starling.Manifest {
	whole, entries := &starling.Manifest{Version: starling.ManifestVersion, Chunker: artifact.ChunkerName}, map[string]starling.File{}
	for _, name := range slices.Sorted(maps.Keys(parts)) {
		whole.Chunks = append(whole.Chunks, parts[name].Chunks...)
		for _, f := range parts[name].Files {
			entries[f.Path] = f
		}
	}
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		whole.Files = append(whole.Files, entries[name])
	}
	return whole
}
