package assets

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/google/renameio/v2"

	"github.com/starlingdeploy/starling/internal/host/fsutil"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	indexesDir  = "indexes"
	contentDir  = "content"
	catalogName = "catalog.json"
	partialName = "partial" // in contentDir: the file that is being copied
)

// Store writes the directory of one app. It is safe for concurrent use.
type Store struct {
	Dir string

	offer atomic.Pointer[Offer]
	stale atomic.Bool // the last Sync has failed
	mu    sync.Mutex  // held during I/O
}

// makeDir creates a directory that the proxy's user can read, whatever the umask.
func makeDir(dir string) error {
	if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return os.Chmod(dir, 0o755)
}

// Set replaces the offer without waiting, and reports whether a Sync is due.
func (s *Store) Set(o *Offer) bool {
	old := s.offer.Swap(o)
	return s.stale.Swap(false) || old == nil || !old.equal(o)
}

// Has reports whether the store has files of a release.
func (s *Store) Has(release starling.Digest) bool {
	x := s.readIndex(release.Hex())
	return x != nil && len(x.Files) > 0
}

// Add copies the public files of a release that the offer keeps, and then does a Sync. It returns warnings for the app's engineers.
func (s *Store) Add(ctx context.Context, release starling.Digest, spec *starling.DeploySpec, source Source) (warnings []string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, old := policyOf(spec), s.readIndex(release.Hex())
	x := &index{Version: formatVersion, Shown: old != nil && old.Shown, Files: map[string]indexed{}}
	x.Settings = starling.DigestOf(fmt.Appendf(nil, "%q %q %q", spec.AssetFolders(), p.hidden, spec.WithdrawAssets)).Short()
	if old != nil && old.Settings == x.Settings {
		return nil, s.sync()
	}
	var public []chosen
	for _, folder := range spec.AssetFolders() {
		files, err := source(folder.Dir)
		if err != nil {
			return nil, fmt.Errorf("list the assets in %s: %w", folder.Dir, err)
		}
		if len(files) == 0 {
			warnings = append(warnings, fmt.Sprintf("deploy.assets: the release has no files in %s, so pages that load %s can break during deployments", folder.Dir, folder.Prefix))
		}
		public = append(public, p.choose(folder, files)...)
	}
	files := withinBounds(public)
	if len(files) < len(public) {
		warnings = append(warnings, fmt.Sprintf("deploy.assets: the largest %d files exceed the limits of %d files and %d MiB, so only this release answers for them",
			len(public)-len(files), maxFiles, maxBytes>>20))
	}
	if err = s.copyAll(ctx, files, x); err == nil {
		err = s.write(filepath.Join(indexesDir, release.Hex()), x)
	}
	if err = errors.Join(err, s.sync()); err != nil { // after a failure, sync removes what was copied
		return nil, fmt.Errorf("store the release's assets: %w", err)
	}
	return warnings, nil
}

// copyAll stores the content that no index has yet, durably, and lists the files in x.
func (s *Store) copyAll(ctx context.Context, files []chosen, x *index) error {
	indexes, err := s.readIndexes()
	if err := errors.Join(err, makeDir(s.Dir), makeDir(filepath.Join(s.Dir, contentDir)), os.MkdirAll(filepath.Join(s.Dir, indexesDir), 0o700)); err != nil {
		return err
	}
	byOrigin, stored := map[string]starling.Digest{}, map[starling.Digest]bool{}
	for _, other := range indexes {
		for _, f := range other.Files {
			byOrigin[f.Origin], stored[f.Content] = f.Content, true
		}
	}
	before := len(stored)
	for _, f := range files {
		content, known := byOrigin[f.Origin]
		if !known {
			if content, err = s.copy(f.File, stored); errors.Join(err, ctx.Err()) != nil {
				return errors.Join(err, ctx.Err())
			}
		}
		x.Files[f.url], stored[content] = indexed{content, f.Origin, f.folder}, true
	}
	if len(stored) == before {
		return nil
	}
	return fsutil.SyncFS(s.Dir)
}

// copy never replaces stored content, which a power loss could then leave empty.
func (s *Store) copy(f File, stored map[starling.Digest]bool) (content starling.Digest, err error) {
	from, err := f.Open()
	if err != nil {
		return content, err
	}
	defer from.Close()
	to, err := os.Create(filepath.Join(s.Dir, contentDir, partialName))
	if err != nil {
		return content, err
	}
	hash := sha256.New()
	_, err = io.Copy(io.MultiWriter(to, hash), io.LimitReader(from, f.Size))
	content = starling.Digest(hash.Sum(nil))
	if err := errors.Join(err, to.Chmod(0o644), to.Close()); err != nil || stored[content] {
		return content, err
	}
	return content, os.Rename(to.Name(), filepath.Join(s.Dir, contentDir, content.Hex()))
}

// Sync makes the proxy serve what the offer says, and removes all other files. If it fails, nothing is served.
func (s *Store) Sync() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sync()
}

func (s *Store) sync() error {
	offer := s.offer.Load()
	indexes, err := s.readIndexes()
	keep := map[string]bool{}
	for release, x := range indexes {
		if !offer.keeps(release) {
			delete(indexes, release)
			continue
		}
		name := filepath.Join(indexesDir, release.Hex())
		if keep[name] = true; offer.update(release, x) {
			err = errors.Join(err, s.write(name, x))
		}
		for _, f := range x.Files {
			keep[filepath.Join(contentDir, f.Content.Hex())] = true
		}
	}
	if err == nil && len(indexes) > 0 {
		err = s.write(catalogName, offer.catalog(indexes))
	}
	if err != nil || len(indexes) == 0 {
		err = errors.Join(err, ignoreMissing(os.Remove(filepath.Join(s.Dir, catalogName))))
	}
	if err == nil { // indexes go first: one that remains must have its content
		err = s.sweep(indexesDir, keep)
	}
	if err == nil {
		err = s.sweep(contentDir, keep)
	}
	s.stale.Store(err != nil)
	return err
}

// sweep removes the other files of a directory, durably.
func (s *Store) sweep(dir string, keep map[string]bool) error {
	entries, err := os.ReadDir(filepath.Join(s.Dir, dir))
	removed := false
	for _, e := range entries {
		if name := filepath.Join(dir, e.Name()); !keep[name] {
			removed, err = true, errors.Join(err, os.Remove(filepath.Join(s.Dir, name)))
		}
	}
	if err == nil && removed {
		err = fsutil.SyncDir(filepath.Join(s.Dir, dir))
	}
	return ignoreMissing(err)
}

// ignoreMissing allows for a store that was never made, or was removed with its app.
func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (s *Store) readIndexes() (map[starling.Digest]*index, error) {
	all := map[starling.Digest]*index{}
	entries, err := os.ReadDir(filepath.Join(s.Dir, indexesDir))
	for _, e := range entries {
		var release starling.Digest
		if x := s.readIndex(e.Name()); x != nil && release.UnmarshalText([]byte("sha256:"+e.Name())) == nil {
			all[release] = x
		}
	}
	return all, ignoreMissing(err)
}

// readIndex returns nil for a file that is missing or unusable.
func (s *Store) readIndex(name string) *index {
	var x index
	if text, err := os.ReadFile(filepath.Join(s.Dir, indexesDir, name)); err != nil || json.Unmarshal(text, &x) != nil || x.Version != formatVersion {
		return nil
	}
	return &x
}

// write replaces a file atomically and durably, unless it has that content. A full disk then does not matter.
func (s *Store) write(name string, value any) error {
	text, err := json.Marshal(value)
	name = filepath.Join(s.Dir, name)
	if old, _ := os.ReadFile(name); err != nil || string(old) == string(text) { // it may be missing
		return err
	}
	if err := renameio.WriteFile(name, text, 0o644, renameio.WithTempDir(filepath.Join(s.Dir, indexesDir)), renameio.IgnoreUmask()); err != nil {
		return err
	}
	return fsutil.SyncDir(filepath.Dir(name))
}
