package worker

import (
	"context"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/builds/basestore"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const basesDir = "bases"

// Bounds of kept patch bases.
const (
	buildBasesBytes = 512 << 20           // written by one build
	appBasesBytes   = 2 * buildBasesBytes // the running release and the next
	allBasesBytes   = 4 << 30             // enforced after each build
	maxBasesApps    = 64
)

// keptBases holds chunks of each app's latest releases, so that its next build need not download them as patch bases.
// A failure only causes that download, so it is logged.
type keptBases struct {
	dir        string
	buildBytes int64
	maxBytes   int64
	minFree    int64
	log        *slog.Logger

	trimming sync.Mutex
}

func newKeptBases(cfg *Config) *keptBases {
	return &keptBases{
		dir: filepath.Join(cfg.DataDir, basesDir), log: cfg.Logger,
		buildBytes: buildBasesBytes, maxBytes: allBasesBytes, minFree: 2 * cfg.MinFreeBytes,
	}
}

func (k *keptBases) diskIsLow() bool { return checkFree(k.dir, k.minFree) != nil }

// report logs a failure. A missing file is none, since bases may be removed at any time.
func (k *keptBases) report(err error) {
	if ignoreMissing(err) != nil {
		k.log.Warn("cannot maintain the local patch bases", "err", err)
	}
}

// trim removes the bases of the least recently built apps until the rest are within the bounds and enough disk is free.
func (k *keptBases) trim() { k.trimTo(k.minFree) }

// trimTo is trim with another amount of free disk.
func (k *keptBases) trimTo(freeBytes int64) {
	k.trimming.Lock()
	defer k.trimming.Unlock()
	entries, err := os.ReadDir(k.dir)
	k.report(err)
	var apps []fs.FileInfo
	sizes, total := map[string]int64{}, int64(0)
	for _, e := range entries {
		info, err := e.Info()
		if err == nil {
			sizes[e.Name()], err = diskUsage(filepath.Join(k.dir, e.Name()))
			apps, total = append(apps, info), total+sizes[e.Name()]
		}
		k.report(err)
	}
	slices.SortFunc(apps, func(a, b fs.FileInfo) int { return a.ModTime().Compare(b.ModTime()) })
	for i, app := range apps {
		fits := total <= k.maxBytes && len(apps)-i <= maxBasesApps
		if fits && time.Since(app.ModTime()) < unusedFor && checkFree(k.dir, freeBytes) == nil {
			return
		}
		k.report(removeTree(filepath.Join(k.dir, app.Name())))
		total -= sizes[app.Name()]
	}
}

// makeRoom removes what is cheapest to restore, if the disk is filling.
func (w *Worker) makeRoom() {
	if w.bases.diskIsLow() {
		w.bases.trim()
	}
	w.checkouts.trim()
}

// makeRoomFor removes bases, then checkouts, until bytes can be written to dir. It returns a *diskLowError if that fails.
func (w *Worker) makeRoomFor(dir string, bytes int64) error {
	freeBytes := w.cfg.MinFreeBytes + bytes
	if checkFree(dir, freeBytes) == nil {
		return nil
	}
	w.bases.trimTo(freeBytes)
	w.checkouts.trimTo(freeBytes)
	return checkFree(dir, freeBytes)
}

// buildBases is one build's source of patch bases: the app's kept chunks, then the caches.
type buildBases struct {
	Artifacts
	all       *keptBases
	store     *basestore.Store // nil if it cannot be opened
	leftBytes atomic.Int64     // that the build may still write
}

func (k *keptBases) open(app string, caches Artifacts) *buildBases {
	dir, now := filepath.Join(k.dir, app), time.Now()
	store, err := basestore.Open(dir, appBasesBytes)
	if err == nil {
		err = os.Chtimes(dir, now, now)
	}
	k.report(err)
	b := &buildBases{Artifacts: caches, all: k, store: store}
	b.leftBytes.Store(k.buildBytes)
	return b
}

// Chunk returns a verified chunk. It keeps what it downloads, since the neighbours of a change are bases again next time.
func (b *buildBases) Chunk(ctx context.Context, d starling.Digest, buf []byte) ([]byte, error) {
	data, err := b.store.Get(d)
	if err == nil {
		return data, nil
	}
	b.all.report(err)
	if data, err = b.Artifacts.Chunk(ctx, d, buf); err == nil {
		b.put(d, data)
	}
	return data, err
}

func (b *buildBases) put(d starling.Digest, data []byte) {
	if b.store.Has(d) || b.leftBytes.Add(-int64(len(data))) < 0 || b.all.diskIsLow() {
		return
	}
	if err := b.store.Put(d, data); err != nil {
		b.leftBytes.Store(0)
		b.all.report(err)
	}
}

// keeper returns an uploader's keep function. Of a tree that is too large to keep, it keeps only what an update changed,
// which is the most likely to change again.
func (b *buildBases) keeper(packing *artifact.Packing, isUpdate bool) func(p *artifact.Piece, isNew bool) {
	fits := sync.OnceValue(func() bool {
		var bytes int64
		for i := range packing.Files {
			bytes += packing.Files[i].Size
		}
		return bytes <= b.all.buildBytes
	})
	return func(p *artifact.Piece, isNew bool) {
		if fits() || isUpdate && isNew {
			b.put(p.Digest, p.Data)
		}
	}
}

// retain removes the chunks that belong to neither release. running may be nil.
func (b *buildBases) retain(built, running *starling.Manifest) {
	chunks := built.Chunks
	if running != nil { // it remains the base if the deployment fails
		chunks = slices.Concat(chunks, running.Chunks)
	}
	b.all.report(b.store.Retain(chunks))
}
