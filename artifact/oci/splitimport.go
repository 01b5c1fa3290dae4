package oci

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/opencontainers/go-digest"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"
)

// cachedLayerName is the splitLayer of a directory in a SplitCache. It is written last.
const cachedLayerName = "layer.json"

// SplitCache returns the directory beside a Source's Cache that keeps split layers, by diffID.
func SplitCache(cache string) string { return cache + "-split" }

// ImportSplit is Import, but stores each layer as a skeleton and packs. Starling 0.7.0 cannot read that.
//
// ready may be nil. It gets the path in dir of each file as soon as that is complete, possibly from several goroutines at once.
// The file's layer may still turn out to be damaged.
func (s *Source) ImportSplit(ctx context.Context, arch, dir string, ready func(name string)) (*Image, error) {
	if ready == nil {
		ready = func(string) {}
	}
	img, layers, err := s.begin(ctx, arch, dir, sourceConfigName)
	if err != nil {
		return nil, err
	}
	img.split = make([]splitLayer, len(layers))
	busy := map[digest.Digest]*sync.Mutex{} // an image may have a layer twice
	for _, id := range img.DiffIDs {
		busy[id], s.usedSplit = new(sync.Mutex), append(s.usedSplit, id.Encoded())
		if s.KeepTars {
			s.used = append(s.used, id.Encoded())
		}
	}
	var total atomic.Int64
	err = eachLayer(ctx, len(layers), func(ctx context.Context, i int) error {
		busy[img.DiffIDs[i]].Lock()
		defer busy[img.DiffIDs[i]].Unlock()
		return s.importSplitLayer(ctx, img, i, layers[i], &total, func(name string) { ready(splitPath(i) + "/" + name) })
	})
	if err == nil {
		err = img.writeSplitConfig()
	}
	if err != nil {
		return nil, err
	}
	for _, name := range []string{manifestName, sourceConfigName, ConfigName} {
		ready(name)
	}
	return img, nil
}

func (s *Source) importSplitLayer(ctx context.Context, img *Image, i int, layer v1.Descriptor, total *atomic.Int64, ready func(string)) (err error) {
	if err := checkDigest(layer.Digest); err != nil {
		return err
	}
	diffID, dir := img.DiffIDs[i], img.splitDir(i)
	open := func() (io.ReadCloser, int64, error) {
		r, err := s.fetch(ctx, layer)
		return r, layer.Size, err
	}
	_, noTar := os.Stat(filepath.Join(s.Cache, diffID.Encoded()))
	fromTar := s.Cache != "" && (s.KeepTars || noTar == nil)
	if fromTar {
		if err := s.importLayer(ctx, layer, diffID, img.layerPath(i), new(atomic.Int64)); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.Remove(img.layerPath(i))) }()
		open = func() (io.ReadCloser, int64, error) {
			f, err := os.Open(img.layerPath(i))
			return f, MaxBytes, err
		}
	}
	cached := filepath.Join(SplitCache(s.Cache), diffID.Encoded())
	if held, ok := s.cachedSplit(ctx, cached, diffID); ok {
		if img.split[i] = held; total.Add(held.Size) > MaxBytes {
			return errTooLarge
		}
		if !fromTar {
			s.logf("layer %.19s: cached", layer.Digest)
		}
		return linkLayer(cached, dir, ready)
	}
	r, size, err := open()
	if err != nil {
		return err
	}
	img.split[i], err = splitCompressed(ctx, io.LimitReader(r, size), diffID, dir, total, ready)
	if err = errors.Join(err, r.Close()); err != nil {
		return err
	}
	if !fromTar {
		s.logf("layer %.19s: read %d bytes, %d uncompressed", layer.Digest, layer.Size, img.split[i].Size)
	}
	if s.Cache == "" {
		return nil
	}
	return cacheSplit(dir, cached, &img.split[i])
}

func splitCompressed(ctx context.Context, r io.Reader, diffID digest.Digest, dir string, total *atomic.Int64, ready func(string)) (splitLayer, error) {
	plain, err := decompress(r)
	if err != nil {
		return splitLayer{}, err
	}
	defer func() { _ = plain.Close() }() // it only repeats an error of reading
	return split(&meter{ctx: ctx, r: plain, total: total}, diffID, dir, ready)
}

// cachedSplit returns false if the layer in a directory of the cache is missing or damaged.
func (s *Source) cachedSplit(ctx context.Context, cached string, diffID digest.Digest) (l splitLayer, ok bool) {
	if s.Cache == "" {
		return l, false
	}
	text, err := readDocument(os.DirFS(cached), cachedLayerName)
	if err != nil || json.Unmarshal(text, &l) != nil || l.DiffID != diffID || l.check() != nil {
		return l, false
	}
	return l, s.TrustCache || join(ctx, cached, &l, trustNone, nil) == nil
}

func cacheSplit(dir, cached string, l *splitLayer) error {
	text, err := json.Marshal(l)
	if err := errors.Join(err, os.RemoveAll(cached), os.MkdirAll(filepath.Dir(cached), 0o700)); err != nil {
		return err
	}
	if err := linkLayer(dir, cached, func(string) {}); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(cached, cachedLayerName), text, 0o600)
}

// linkLayer creates the directory to, with hard links to the skeleton and the packs in from.
func linkLayer(from, to string, linked func(name string)) error {
	entries, err := os.ReadDir(from)
	if err := errors.Join(err, os.Mkdir(to, 0o700)); err != nil {
		return err
	}
	for _, e := range entries {
		if e.Name() == cachedLayerName {
			continue
		}
		if err := os.Link(filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return err
		}
		linked(e.Name())
	}
	return nil
}
