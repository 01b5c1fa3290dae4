package container

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/starlingdeploy/starling/artifact/oci"
)

// layerStack looks up paths as overlayfs does. It holds the roots of layers, the topmost first.
type layerStack []string

func stackOf(store string, layers []string) (merged layerStack, _ error) {
	for _, id := range layers {
		dir, _ := layerRoot(store, id)
		if _, err := os.Stat(dir); err != nil {
			return nil, fmt.Errorf("the image is not unpacked: %w", err)
		}
		merged = append(merged, dir)
	}
	return merged, nil
}

// find returns the entry that is visible at an absolute path, which may be a whiteout, or nil. It follows no symlink.
func (l layerStack) find(name string) (layer string, found fs.FileInfo) {
	name = filepath.Clean(name)
	for _, root := range l.merging(filepath.Dir(name)) {
		if info, err := os.Lstat(root + name); err == nil {
			return root, info
		}
	}
	return "", nil
}

// merging returns the layers whose entries are visible in the directory with a clean, absolute path. It follows no symlink.
func (l layerStack) merging(dir string) layerStack {
	parent := filepath.Dir(dir)
	if parent == dir {
		return l
	}
	return l.merging(parent).below(dir)
}

// below returns the same as merging. l must hold the layers that are merged in the parent of dir.
func (l layerStack) below(dir string) (merged layerStack) {
	for _, root := range l {
		info, err := os.Lstat(root + dir)
		if err != nil {
			continue
		}
		if info.IsDir() {
			merged = append(merged, root)
		}
		if !info.IsDir() || oci.IsOpaque(root+dir) {
			break
		}
	}
	return merged
}

// Lstat implements securejoin.VFS.
func (l layerStack) Lstat(name string) (fs.FileInfo, error) {
	if _, info := l.find(name); info != nil {
		return info, nil
	}
	return nil, fs.ErrNotExist
}

// Readlink implements securejoin.VFS.
func (l layerStack) Readlink(name string) (string, error) {
	layer, _ := l.find(name)
	return os.Readlink(filepath.Join(layer, name))
}

// walk visits what is visible below a directory, apart from directories. l holds the layers that are merged in it.
func (l layerStack) walk(dir string, visit func(layer, name string, info fs.FileInfo) error) error {
	seen := map[string]bool{}
	for _, layer := range l {
		entries, err := os.ReadDir(layer + dir)
		if err != nil {
			return err
		}
		for _, e := range entries {
			name := filepath.Join(dir, e.Name())
			if seen[name] {
				continue
			}
			seen[name] = true
			info, err := e.Info()
			if err == nil && e.IsDir() {
				err = l.below(name).walk(name, visit)
			} else if err == nil {
				err = visit(layer, name, info)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func openInLayer(store, layer, name string) (io.ReadCloser, error) {
	root, err := os.OpenRoot(layer)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	return oci.OpenFile(root, name[1:], filepath.Join(store, filesDir))
}
