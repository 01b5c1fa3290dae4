package container

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/starlingdeploy/starling/artifact/oci"
)

// A layer may list tmp/seed without tmp/. Unpacking then creates tmp with default metadata, and overlayfs shows that instead of
// a lower layer's. Images with different lower layers share the unpacked layer, so each container's mount is corrected instead.

// recordImplied stores the implied directories of layer i, unless the store has them. verified: the layer has just been verified.
func (s *Store) recordImplied(ctx context.Context, img *oci.Image, i int, verified bool) error {
	id := img.LayerID(i)
	record := filepath.Join(s.Dir, impliedDir, id)
	if _, err := os.Stat(record); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := s.lock(ctx, id); err != nil {
		return err
	}
	defer s.unlock(id, false)
	dirs, err := img.ImpliedDirs(i)
	if err == nil && len(dirs) > 0 && !verified { // other apps will use the record
		err = img.VerifyLayer(ctx, i)
	}
	if err := errors.Join(err, os.MkdirAll(filepath.Dir(record), 0o700)); err != nil {
		return err
	}
	f, err := os.OpenFile(record+partialSuffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC|os.O_SYNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(strings.Join(dirs, "\x00"))
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), record)
}

// discardImplied removes the records of layers that the store no longer has. The caller holds mu.
func (s *Store) discardImplied() error {
	entries, err := os.ReadDir(filepath.Join(s.Dir, impliedDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		id := strings.TrimSuffix(e.Name(), partialSuffix)
		root, _ := layerRoot(s.Dir, id)
		if _, missing := os.Stat(root); errors.Is(missing, fs.ErrNotExist) && s.unpacking[id] == nil {
			err = errors.Join(err, os.Remove(filepath.Join(s.Dir, impliedDir, e.Name())))
		}
	}
	return err
}

// restoreImplied gives each implied directory in the overlay at root the metadata of the topmost layer that lists it.
// No process can change the tree yet.
func (o *order) restoreImplied(root string) error {
	var stack layerStack
	implied := map[string]map[string]bool{} // by directory and root of the layer
	for _, id := range o.Layers {
		record, err := os.ReadFile(filepath.Join(o.Store, impliedDir, id))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		layer, _ := layerRoot(o.Store, id)
		stack = append(stack, layer)
		for dir := range strings.FieldsFuncSeq(string(record), func(r rune) bool { return r == 0 }) {
			if implied[dir] == nil {
				implied[dir] = map[string]bool{}
			}
			implied[dir][layer] = true
		}
	}
	for dir, layers := range implied {
		if from := stack.inheritedFrom(dir, layers); from != "" {
			if err := oci.CopyDirMetadata(from+dir, root+dir); err != nil {
				return fmt.Errorf("set the mode and owner of %.200q: %w", dir, err)
			}
		}
	}
	return nil
}

// inheritedFrom returns the layer whose entry for dir is hidden only by layers that imply it, or "".
// If there is one, no element of dir is a symlink, in that layer or in the overlay.
func (l layerStack) inheritedFrom(dir string, implying map[string]bool) string {
	hidden := false
	for _, layer := range l.merging(filepath.Dir(dir)) {
		switch info, err := os.Lstat(layer + dir); {
		case err != nil: // the layer lacks it
		case info.IsDir() && implying[layer]:
			hidden = true
		case info.IsDir() && hidden:
			return layer
		default:
			return ""
		}
	}
	return ""
}
