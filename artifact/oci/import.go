package oci

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/opencontainers/go-digest"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	parallelLayers = 3
	maxIndexes     = 16 // maximum nesting of indexes
	maxZstdWindow  = 128 << 20
)

// Source is an image, or an index of images, in a registry or in files.
type Source struct {
	// Cache is a directory that keeps uncompressed layers between imports, on the file system of their destination. Optional.
	Cache string
	// TrustCache skips hashing the cached layers. The caller must discard the cache after a crash.
	TrustCache bool
	// KeepTars has ImportSplit keep tar files in Cache too, as Import does.
	KeepTars bool

	root  []byte // the manifest or index
	fetch func(context.Context, v1.Descriptor) (io.ReadCloser, error)
	close func() error
	log   func(format string, args ...any) // may be nil

	used, usedSplit []string // names in Cache, and in its SplitCache

	documents documentCache
}

// Digest returns the digest of the manifest or index that the source was resolved to.
func (s *Source) Digest() starling.Digest { return starling.DigestOf(s.root) }

// Close releases the source's files or connections.
func (s *Source) Close() error { return s.close() }

// document is a manifest or an index, in OCI's or Docker's format.
type document struct {
	Manifests []v1.Descriptor `json:"manifests,omitempty"`
	Config    v1.Descriptor   `json:"config"`
	Layers    []v1.Descriptor `json:"layers"`
}

// Import writes the image for arch to the new directory dir. An empty arch selects the only image, or else that of this computer.
func (s *Source) Import(ctx context.Context, arch, dir string) (*Image, error) {
	img, layers, err := s.begin(ctx, arch, dir, ConfigName)
	if err != nil {
		return nil, err
	}
	s.used = append(s.used, img.LayerIDs()...)
	var total atomic.Int64
	return img, eachLayer(ctx, len(layers), func(ctx context.Context, i int) error {
		return s.importLayer(ctx, layers[i], img.DiffIDs[i], img.layerPath(i), &total)
	})
}

// begin creates dir with the manifest and the configuration of the image for arch, and returns the layers to import.
func (s *Source) begin(ctx context.Context, arch, dir, configName string) (*Image, []v1.Descriptor, error) {
	manifest, doc, err := s.choose(ctx, arch)
	if err != nil {
		return nil, nil, err
	}
	config, img, err := s.configOf(ctx, doc, arch, dir)
	if err != nil {
		return nil, nil, err
	}
	return img, doc.Layers, errors.Join(os.Mkdir(dir, 0o700), os.Mkdir(filepath.Join(dir, layersDir), 0o700),
		os.WriteFile(filepath.Join(dir, manifestName), manifest, 0o600), os.WriteFile(filepath.Join(dir, configName), config, 0o600))
}

// eachLayer calls do for several layers at a time.
func eachLayer(ctx context.Context, layers int, do func(ctx context.Context, i int) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelLayers)
	for i := range layers {
		g.Go(func() error {
			if err := do(ctx, i); err != nil {
				return fmt.Errorf("layer %d of %d: %w", i+1, layers, err)
			}
			return nil
		})
	}
	return g.Wait()
}

// configOf reads a manifest's configuration, and checks it against the manifest and arch.
func (s *Source) configOf(ctx context.Context, doc *document, arch, dir string) ([]byte, *Image, error) {
	config, err := s.read(ctx, doc.Config)
	if err != nil {
		return nil, nil, err
	}
	img, err := parseConfig(dir, config)
	switch {
	case err != nil:
		return nil, nil, err
	case len(img.DiffIDs) != len(doc.Layers):
		return nil, nil, fmt.Errorf("the image's manifest has %d layers, and its configuration %d", len(doc.Layers), len(img.DiffIDs))
	case arch != "" && img.Arch != arch:
		return nil, nil, fmt.Errorf("%w: the image is for %.20s, not %s", starling.ErrWrongArch, img.Arch, arch)
	}
	return config, img, nil
}

// PruneCache removes the cached layers and documents that no import of this source has used. It keeps the layers of others too.
func (s *Source) PruneCache(others ...*Source) error {
	for _, other := range others {
		s.used, s.usedSplit = append(s.used, other.used...), append(s.usedSplit, other.usedSplit...)
	}
	err := removeExcept(SplitCache(s.Cache), s.usedSplit)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return errors.Join(err, removeExcept(s.Cache, s.used), s.documents.prune())
}

func removeExcept(dir string, keep []string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if !slices.Contains(keep, e.Name()) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

// choose follows indexes to the manifest for arch.
func (s *Source) choose(ctx context.Context, arch string) ([]byte, *document, error) {
	text := s.root
	for range maxIndexes {
		var doc document
		if err := json.Unmarshal(text, &doc); err != nil {
			return nil, nil, fmt.Errorf("read the image's manifest: %w", err)
		}
		if doc.Config.Digest != "" {
			return text, &doc, nil
		}
		next, err := chooseIn(doc.Manifests, arch)
		if err != nil {
			return nil, nil, err
		}
		if text, err = s.read(ctx, next); err != nil {
			return nil, nil, err
		}
	}
	return nil, nil, fmt.Errorf("the image has more than %d nested indexes", maxIndexes)
}

func chooseIn(index []v1.Descriptor, arch string) (v1.Descriptor, error) {
	var images []v1.Descriptor
	var platforms []string
	for _, d := range index {
		attestation := d.Platform != nil && d.Platform.OS == "unknown" || d.Annotations["io.containerd.manifest.subject"] != ""
		if attestation || slices.ContainsFunc(images, func(o v1.Descriptor) bool { return o.Digest == d.Digest }) {
			continue
		}
		if images = append(images, d); d.Platform != nil {
			platforms = append(platforms, d.Platform.OS+"/"+d.Platform.Architecture)
		}
	}
	switch {
	case len(images) == 0:
		return v1.Descriptor{}, errors.New("found no OCI image and no Docker image of schema 2")
	case len(images) == 1:
		return images[0], nil // its configuration states the platform
	case len(platforms) == 0:
		return v1.Descriptor{}, fmt.Errorf("found %d images without a platform: save only one", len(images))
	case arch == "":
		arch = runtime.GOARCH
	}
	images = slices.DeleteFunc(images, func(d v1.Descriptor) bool {
		return d.Platform == nil || d.Platform.OS != "linux" || d.Platform.Architecture != arch
	})
	if len(images) == 0 {
		return v1.Descriptor{}, fmt.Errorf("%w: the image is for %.200s, not linux/%s", starling.ErrWrongArch, strings.Join(platforms, ", "), arch)
	}
	// The lowest variant, such as amd64 before amd64/v3, runs on every machine.
	return slices.MinFunc(images, func(a, b v1.Descriptor) int { return strings.Compare(a.Platform.Variant, b.Platform.Variant) }), nil
}

// read returns a verified manifest, index or configuration.
func (s *Source) read(ctx context.Context, d v1.Descriptor) ([]byte, error) {
	if err := checkDigest(d.Digest); err != nil {
		return nil, err
	}
	if text := s.documents.get(d.Digest); text != nil {
		return text, nil
	}
	r, err := s.fetch(ctx, d)
	if err != nil {
		return nil, err
	}
	text, err := readBounded(r, d.Digest.String())
	if got := digest.FromBytes(text); err == nil && got != d.Digest {
		err = mismatch(d.Digest, got)
	}
	if err != nil {
		return nil, err
	}
	return text, s.documents.put(text)
}

var (
	errMismatch = errors.New("digest mismatch")
	errTooLarge = fmt.Errorf("the image is larger than %d GiB when uncompressed", MaxBytes>>30)

	errTooManyFiles = fmt.Errorf("the image has more than %d files", MaxFiles)
)

func mismatch(want, got digest.Digest) error {
	return fmt.Errorf("%w: expected %s, got %s", errMismatch, want, got)
}

func (s *Source) importLayer(ctx context.Context, layer v1.Descriptor, diffID digest.Digest, to string, total *atomic.Int64) error {
	if err := checkDigest(layer.Digest); err != nil {
		return err
	}
	cached := filepath.Join(s.Cache, diffID.Encoded())
	if s.holds(ctx, cached, diffID) {
		s.logf("layer %.19s: cached", layer.Digest)
		return os.Link(cached, to)
	}
	r, err := s.fetch(ctx, layer)
	if err != nil {
		return err
	}
	n, err := writeLayer(ctx, io.LimitReader(r, layer.Size), diffID, to, total)
	if err = errors.Join(err, r.Close()); err != nil {
		return err
	}
	s.logf("layer %.19s: read %d bytes, %d uncompressed", layer.Digest, layer.Size, n)
	if s.Cache == "" {
		return nil
	}
	if err := os.RemoveAll(cached); err != nil { // a damaged copy
		return err
	}
	if err := os.Link(to, cached); !errors.Is(err, fs.ErrExist) { // an image may have a layer twice
		return err
	}
	return nil
}

func (s *Source) holds(ctx context.Context, cached string, diffID digest.Digest) bool {
	if _, err := os.Stat(cached); s.Cache == "" || err != nil {
		return false
	}
	return s.TrustCache || verifyFile(ctx, cached, diffID) == nil
}

func (s *Source) logf(format string, args ...any) {
	if s.log != nil {
		s.log(format, args...)
	}
}

// writeLayer decompresses a layer into a file. The diffID, which the verified configuration states, covers all that is kept.
func writeLayer(ctx context.Context, r io.Reader, diffID digest.Digest, to string, total *atomic.Int64) (int64, error) {
	plain, err := decompress(r)
	if err != nil {
		return 0, err
	}
	f, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return 0, errors.Join(err, plain.Close())
	}
	sum := digest.SHA256.Digester()
	counted := &meter{ctx: ctx, r: plain, total: total}
	_, err = io.CopyBuffer(io.MultiWriter(f, sum.Hash()), counted, make([]byte, bufferBytes))
	if err == nil && sum.Digest() != diffID {
		err = mismatch(diffID, sum.Digest())
	}
	_ = plain.Close() // it only repeats an error of reading
	return counted.n, errors.Join(err, f.Close())
}

const bufferBytes = 256 << 10

// decompress detects the compression from the content, because tools label layers inconsistently.
func decompress(r io.Reader) (io.ReadCloser, error) {
	buffered := bufio.NewReaderSize(r, bufferBytes)
	magic, err := buffered.Peek(4)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, err
	case bytes.HasPrefix(magic, []byte{0x1f, 0x8b}):
		return gzip.NewReader(buffered)
	case bytes.Equal(magic, []byte{0x28, 0xb5, 0x2f, 0xfd}):
		d, err := zstd.NewReader(buffered, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindow))
		if err != nil {
			return nil, err
		}
		return d.IOReadCloser(), nil
	}
	return io.NopCloser(buffered), nil
}

// meter fails when its context ends, or when all meters of one total have read more than MaxBytes.
type meter struct {
	ctx   context.Context
	r     io.Reader
	total *atomic.Int64
	n     int64
}

func (m *meter) Read(p []byte) (int, error) {
	if err := context.Cause(m.ctx); err != nil {
		return 0, err
	}
	n, err := m.r.Read(p)
	if m.n += int64(n); m.total.Add(int64(n)) > MaxBytes {
		return n, errTooLarge
	}
	return n, err
}

func verifyFile(ctx context.Context, name string, want digest.Digest) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	got, err := digest.SHA256.FromReader(&meter{ctx: ctx, r: f, total: new(atomic.Int64)})
	if err == nil && got != want {
		err = mismatch(want, got)
	}
	return errors.Join(err, f.Close())
}
