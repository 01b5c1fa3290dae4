package container

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/starlingdeploy/starling/artifact/oci"
	"github.com/starlingdeploy/starling/internal/host/fsutil"
)

// A spare is a layer of stubs that became unused while an image was being fetched. It waits in the trash, and a new layer
// of a similar size is unpacked over it. Spares are known only in memory, and do not keep stored files.
const (
	maxSpares = 16
	sizeName  = "size" // beside the root of a layer in stubsDir: the bytes of its tar file, in decimal
)

// awaitsUnpacking reports whether a release's files are an image with layers that are still to be unpacked.
func (s *Store) awaitsUnpacking(files string) bool {
	img, err := oci.Open(files)
	if err != nil { // the configuration has no content until its chunk arrives
		_, err := os.Stat(filepath.Join(files, oci.ConfigName))
		return err == nil
	}
	for _, id := range img.LayerIDs() {
		root, _ := layerRoot(s.Dir, id)
		if _, err := os.Stat(root); err != nil {
			return true
		}
	}
	return false
}

// trash moves a layer to the trash. The caller holds mu.
func (s *Store) trash(dir string, asSpare bool) error {
	name := rand.Text()
	to := filepath.Join(s.Dir, trashDir, name)
	if err := os.Rename(dir, to); err != nil || !asSpare || len(s.spares) == maxSpares {
		return err
	}
	text, readErr := os.ReadFile(filepath.Join(to, sizeName))
	if size, err := strconv.ParseInt(string(text), 10, 64); readErr == nil && err == nil { // otherwise it is unfinished
		if s.spares == nil {
			s.spares = map[string]int64{}
		}
		s.spares[name] = size
	}
	return nil
}

// takeSpare moves the spare that is closest in size to dir, unless all differ by half of size or more.
func (s *Store) takeSpare(dir string, size int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	best, least := "", size/2
	for name, other := range s.spares {
		if difference := max(size-other, other-size); difference < least {
			best, least = name, difference
		}
	}
	if best == "" {
		return nil
	}
	delete(s.spares, best)
	// After a power cut, it must not return modified under its earlier ID.
	return errors.Join(os.Rename(filepath.Join(s.Dir, trashDir, best), dir), fsutil.SyncDir(filepath.Dir(dir)))
}

// dropSpares removes the spares that an image had no use for.
func (s *Store) dropSpares() {
	s.mu.Lock()
	spares := s.spares
	s.spares = nil
	s.mu.Unlock()
	for name := range spares {
		if err := os.RemoveAll(filepath.Join(s.Dir, trashDir, name)); err != nil {
			s.Log.Warn("cannot remove an unused image layer", "error", err)
		}
	}
}

// emptyTrash removes all but the spares.
func (s *Store) emptyTrash() error {
	s.mu.Lock()
	entries, err := os.ReadDir(filepath.Join(s.Dir, trashDir))
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { _, spare := s.spares[e.Name()]; return spare })
	s.mu.Unlock()
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(s.Dir, trashDir, e.Name())))
	}
	return err
}

// RemoveLeftovers empties the trash of an earlier process.
func (s *Store) RemoveLeftovers() {
	if err := s.emptyTrash(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.Log.Warn("cannot remove unused image layers", "error", err)
	}
}
