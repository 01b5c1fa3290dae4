package oci

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"sync/atomic"

	"github.com/opencontainers/go-digest"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"
)

const (
	maxArchiveEntries = 100_000
	dockerManifest    = "manifest.json"
)

var errNoImage = errors.New("not an OCI layout and not the output of docker save")

// opener opens a file of a directory or an archive, and returns its size.
type opener func(name string) (io.ReadCloser, int64, error)

// IsLayout reports whether a directory is an OCI layout.
func IsLayout(dir fs.FS) bool {
	_, err := fs.Stat(dir, v1.ImageLayoutFile)
	return err == nil
}

// OpenFiles opens an OCI layout or the output of docker save, as a directory or a tar archive. A compressed archive
// is decompressed into a temporary file in tmp.
func OpenFiles(ctx context.Context, fsys fs.FS, name, tmp string) (*Source, error) {
	info, err := fs.Stat(fsys, name)
	if err != nil {
		return nil, err
	}
	if info.IsDir() {
		return openLayout(func(file string) (io.ReadCloser, int64, error) {
			info, err := fs.Stat(fsys, path.Join(name, file))
			if err != nil {
				return nil, 0, err
			}
			r, err := openRegular(fsys, path.Join(name, file))
			return r, info.Size(), err
		}, func() error { return nil })
	}
	f, err := openArchive(ctx, fsys, name, tmp)
	if err != nil {
		return nil, err
	}
	open, err := indexArchive(f)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return openLayout(open, f.Close)
}

type archiveFile interface {
	io.ReadSeekCloser
	io.ReaderAt
}

func openArchive(ctx context.Context, fsys fs.FS, name, tmp string) (archiveFile, error) {
	r, err := openRegular(fsys, name)
	if err != nil {
		return nil, err
	}
	if f, ok := r.(archiveFile); ok {
		if _, err := tar.NewReader(io.NewSectionReader(f, 0, MaxBytes)).Next(); err == nil {
			return f, nil
		}
	}
	defer func() { _ = r.Close() }() // only read
	plain, err := decompress(r)
	if err != nil {
		return nil, err
	}
	defer func() { _ = plain.Close() }()
	f, err := os.CreateTemp(tmp, "image-")
	if err != nil {
		return nil, err
	}
	if err = os.Remove(f.Name()); err == nil {
		_, err = io.Copy(f, &meter{ctx: ctx, r: plain, total: new(atomic.Int64)})
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// indexArchive finds the files of a tar archive, so that they can be read in any order.
func indexArchive(f archiveFile) (opener, error) {
	type extent struct{ offset, size int64 }
	files, links := map[string]extent{}, map[string]string{}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	for archive, n := tar.NewReader(f), 0; ; n++ {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil || n == maxArchiveEntries {
			return nil, errors.Join(errNoImage, err)
		}
		switch name := path.Clean(h.Name); h.Typeflag {
		case tar.TypeReg:
			offset, err := f.Seek(0, io.SeekCurrent)
			if err != nil {
				return nil, err
			}
			files[name] = extent{offset, h.Size}
		case tar.TypeSymlink: // docker save stores a repeated layer once
			links[name] = path.Join(path.Dir(name), h.Linkname)
		case tar.TypeLink:
			links[name] = path.Clean(h.Linkname)
		}
	}
	return func(name string) (io.ReadCloser, int64, error) {
		e, ok := files[path.Clean(name)]
		if target, linked := links[path.Clean(name)]; !ok && linked {
			e, ok = files[target]
		}
		if !ok {
			return nil, 0, fmt.Errorf("%.200q in the archive: %w", name, fs.ErrNotExist)
		}
		return io.NopCloser(io.NewSectionReader(f, e.offset, e.size)), e.size, nil
	}, nil
}

func (open opener) read(name string) ([]byte, error) {
	r, _, err := open(name)
	if err != nil {
		return nil, err
	}
	return readBounded(r, name)
}

func openLayout(open opener, done func() error) (*Source, error) {
	names := map[digest.Digest]string{} // of blobs outside an OCI layout
	root, err := open.read(v1.ImageIndexFile)
	if errors.Is(err, fs.ErrNotExist) {
		root, err = dockerSaveManifest(open, names)
	}
	if err != nil {
		return nil, errors.Join(err, done())
	}
	return &Source{root: root, close: done, fetch: func(_ context.Context, d v1.Descriptor) (io.ReadCloser, error) {
		name, ok := names[d.Digest]
		if !ok {
			name = path.Join(v1.ImageBlobsDir, "sha256", d.Digest.Encoded())
		}
		r, _, err := open(name)
		return r, err
	}}, nil
}

// dockerSaveManifest makes a manifest for the format of Docker before version 25, which has none. It adds the blobs to names.
func dockerSaveManifest(open opener, names map[digest.Digest]string) ([]byte, error) {
	var images []struct {
		Config string
		Layers []string
	}
	text, err := open.read(dockerManifest)
	if err != nil || json.Unmarshal(text, &images) != nil {
		return nil, errNoImage
	}
	if len(images) != 1 {
		return nil, fmt.Errorf("found %d images: save only one", len(images))
	}
	config, err := open.read(images[0].Config)
	if err != nil {
		return nil, err
	}
	img, err := parseConfig("", config)
	if err != nil {
		return nil, err
	}
	if len(img.DiffIDs) != len(images[0].Layers) {
		return nil, fmt.Errorf("%s has %d layers, and the configuration %d", dockerManifest, len(images[0].Layers), len(img.DiffIDs))
	}
	m := v1.Manifest{MediaType: v1.MediaTypeImageManifest,
		SchemaVersion: 2,
		Config:        v1.Descriptor{MediaType: v1.MediaTypeImageConfig, Digest: digest.FromBytes(config), Size: int64(len(config))}}
	names[m.Config.Digest] = images[0].Config
	for i, name := range images[0].Layers {
		r, size, err := open(name)
		if err != nil {
			return nil, err
		}
		if err := r.Close(); err != nil {
			return nil, err
		}
		names[img.DiffIDs[i]] = name
		m.Layers = append(m.Layers, v1.Descriptor{MediaType: v1.MediaTypeImageLayer, Digest: img.DiffIDs[i], Size: size})
	}
	return json.Marshal(m)
}
