package container

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/artifact/oci"
	"github.com/starlingdeploy/starling/internal/host/fsutil"
)

const (
	indexName     = "index" // beside the root of a layer in stubsDir: the stored files that it uses
	partialSuffix = ".partial"

	// With metacopy, moving a file to another directory fails if its path exceeds overlayfs's redirect_max of 256 bytes.
	maxStubPathBytes = 250
	maxScannedLayers = 4096
)

// layerRoot returns the lower directory of a layer, and whether it needs the file store.
func layerRoot(store, id string) (dir string, stubs bool) {
	plain := filepath.Join(store, layersDir, id)
	if _, err := os.Stat(plain); err == nil {
		return plain, false
	}
	return filepath.Join(store, stubsDir, id, rootName), true
}

// hasLongPaths reports whether an image must be unpacked in full, so that its containers run without metacopy.
func (s *Store) hasLongPaths(img *oci.Image) bool {
	for i, id := range img.LayerIDs() {
		s.mu.Lock()
		known := s.shortPaths[id]
		s.mu.Unlock()
		if known {
			continue
		}
		longest, err := img.LongestPath(i)
		if err != nil || longest > maxStubPathBytes {
			return err == nil // unpacking reports the error
		}
		s.mu.Lock()
		if s.shortPaths == nil || len(s.shortPaths) >= maxScannedLayers {
			s.shortPaths = map[string]bool{}
		}
		s.shortPaths[id] = true
		s.mu.Unlock()
	}
	return false
}

// unpackLayer reports false if the store has the layer already.
func (s *Store) unpackLayer(ctx context.Context, img *oci.Image, i int, inFull bool, usage *oci.Usage) (_ bool, err error) {
	id := img.LayerID(i)
	if err := s.lock(ctx, id); err != nil {
		return false, err
	}
	defer func() { s.unlock(id, err != nil) }()
	root, stubs := layerRoot(s.Dir, id)
	if !stubs {
		return false, nil
	}
	dir, files := filepath.Dir(root), s.filesForLayers()
	if files == nil || inFull {
		dir, files = filepath.Join(s.Dir, layersDir, id), nil
	}
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	partial := dir + partialSuffix
	if err := s.writeLayer(ctx, img, i, partial, files, usage); err != nil {
		return false, errors.Join(err, os.RemoveAll(partial))
	}
	return true, errors.Join(os.Rename(partial, dir), fsutil.SyncDir(filepath.Dir(dir)))
}

// writeLayer creates dir durably, in the format of layersDir if files is nil and otherwise in that of stubsDir.
func (s *Store) writeLayer(ctx context.Context, img *oci.Image, i int, dir string, files *oci.FileStore, usage *oci.Usage) error {
	size, err := img.LayerSize(i)
	if err := errors.Join(err, os.RemoveAll(dir)); err != nil {
		return err
	}
	root := dir
	if files != nil {
		root, err = filepath.Join(dir, rootName), s.takeSpare(dir, size)
	}
	if err := errors.Join(err, makeRoot(root)); err != nil {
		return err
	}
	index, err := img.UnpackLayer(ctx, i, root, IDs, files, usage)
	if err == nil && files != nil {
		err = errors.Join(os.WriteFile(filepath.Join(dir, indexName), index, 0o600),
			os.WriteFile(filepath.Join(dir, sizeName), strconv.AppendInt(nil, size, 10), 0o600))
	}
	if err != nil {
		return err
	}
	return fsutil.SyncFS(dir)
}

// filesForLayers returns the file store, or nil if this machine cannot mount stubs.
func (s *Store) filesForLayers() *oci.FileStore {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.probed {
		err := oci.ProbeStubs(filepath.Join(s.Dir, probeDir))
		if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) { // existing layers must still start on a full disk
			return s.files
		}
		if s.probed, s.plain = true, err != nil; s.plain {
			s.Log.Info("image layers cannot share files on this machine", "error", err)
		}
	}
	if s.plain {
		return nil
	}
	return s.files
}

// openFiles creates the store's directories and opens its file store. It removes the files of unfinished layers, which may
// be incomplete after a crash. The caller holds mu.
func (s *Store) openFiles() error {
	for _, dir := range []string{layersDir, stubsDir, scratchDir, trashDir} {
		if err := os.MkdirAll(filepath.Join(s.Dir, dir), 0o700); err != nil {
			return err
		}
	}
	dir := filepath.Join(s.Dir, filesDir)
	if _, err := os.Stat(dir); err == nil && s.files != nil {
		return nil
	}
	files, err := oci.OpenFileStore(dir)
	if err == nil {
		err = s.sweep(files)
	}
	if err == nil {
		s.files = files
	}
	return err
}

// sweepIfDue postpones the sweep while layers are being unpacked, since they have no index yet. The caller holds mu.
func (s *Store) sweepIfDue() error {
	if !s.sweepDue || len(s.unpacking) > 0 {
		return nil
	}
	if s.files == nil {
		return s.openFiles()
	}
	return s.sweep(s.files)
}

// sweep removes the stored files that no complete layer uses.
func (s *Store) sweep(files *oci.FileStore) error {
	dir := filepath.Join(s.Dir, stubsDir)
	entries, err := os.ReadDir(dir)
	if err := errors.Join(err, fsutil.SyncDir(dir)); err != nil { // a discarded layer must not return without its files
		return err
	}
	var indexes []string
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), partialSuffix) {
			indexes = append(indexes, filepath.Join(dir, e.Name(), indexName))
		}
	}
	err = files.Sweep(indexes)
	s.sweepDue = err != nil
	return err
}
