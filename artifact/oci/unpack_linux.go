package oci

import (
	"archive/tar"
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"strings"
	"sync/atomic"

	"github.com/moby/go-archive"
	"github.com/moby/sys/user"
	"github.com/opencontainers/go-digest"
)

// Usage counts what the layers of one image unpack to, against MaxFiles and MaxBytes.
type Usage struct{ files, bytes int64 }

func (u *Usage) add(h *tar.Header) error {
	if u.files++; u.files > MaxFiles {
		return errTooManyFiles
	}
	if h.Size > MaxBytes-u.bytes { // sparse files count in full
		return errTooLarge
	}
	u.bytes += max(0, h.Size)
	return nil
}

// IDRange is the range of the host's user and group IDs that an image's IDs are mapped to.
type IDRange struct{ First, Count int }

// VerifyLayer compares layer i with its digests, except for trusted packs.
func (img *Image) VerifyLayer(ctx context.Context, i int) error {
	if img.split != nil {
		return img.ofLayer(i, join(ctx, img.splitDir(i), &img.split[i], img.trusts, nil))
	}
	return img.ofLayer(i, verifyFile(ctx, img.layerPath(i), img.DiffIDs[i]))
}

// UnpackLayer writes layer i to dir as a lower directory of overlayfs, and verifies it. It needs root.
// dir is empty, or holds an unused layer, whose entries are reused or removed.
// If store is not nil, the content of files goes there, and index lists it for [FileStore.Sweep]. After an error, dir must be discarded.
func (img *Image) UnpackLayer(ctx context.Context, i int, dir string, ids IDRange, store *FileStore, usage *Usage) (index []byte, err error) {
	before := *usage
	err = img.readLayer(ctx, i, store != nil, func(layer *layerReader) (err error) {
		index, err = extract(layer, dir, ids, store, usage)
		return err
	})
	if !isUnusual(err) {
		return index, img.ofLayer(i, err)
	}
	*usage = before
	if err := emptyDir(dir); err != nil {
		return nil, img.ofLayer(i, err)
	}
	return nil, img.unpackAny(ctx, i, dir, ids, usage)
}

// unpackAny is the slower form of UnpackLayer that handles every entry.
func (img *Image) unpackAny(ctx context.Context, i int, dir string, ids IDRange, usage *Usage) error {
	mapping := []user.IDMap{{ID: 0, ParentID: int64(ids.First), Count: int64(ids.Count)}}
	options := &archive.TarOptions{IDMap: user.IdentityMapping{UIDMaps: mapping, GIDMaps: mapping}}
	return img.stream(ctx, i, usage, func(h *tar.Header) (bool, error) { return true, confine(h, ids) }, func(r io.Reader) error {
		if err := archive.Unpack(r, dir, options); err != nil {
			return err
		}
		root, err := os.OpenRoot(dir)
		if err != nil {
			return err
		}
		return errors.Join(convertWhiteouts(root, "."), root.Close())
	})
}

// Flatten applies all layers to the directory dir as the current user. Owners, setuid bits, attributes and devices are left out.
func (img *Image) Flatten(ctx context.Context, dir string) error {
	var usage Usage
	for i := range img.DiffIDs {
		if err := img.eachHeader(i, func(h *tar.Header) error { return errors.Join(ctx.Err(), applyWhiteout(dir, h)) }); err != nil {
			return img.ofLayer(i, err)
		}
		if err := img.stream(ctx, i, &usage, disown, func(r io.Reader) error {
			_, err := archive.UnpackLayer(dir, r, &archive.TarOptions{NoLchown: true})
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

func (img *Image) ofLayer(i int, err error) error {
	if err != nil {
		return fmt.Errorf("layer %d of %d: %w", i+1, len(img.DiffIDs), err)
	}
	return nil
}

// headerFilter may change an entry. It returns false to leave the entry out.
type headerFilter func(*tar.Header) (bool, error)

// stream passes layer i to unpack, filtered, counted and verified.
func (img *Image) stream(ctx context.Context, i int, usage *Usage, filter headerFilter, unpack func(io.Reader) error) error {
	r, w := io.Pipe()
	unpacked := make(chan error, 1)
	go func() {
		err := unpack(bufio.NewReaderSize(r, bufferBytes))
		if err == nil {
			_, err = io.Copy(io.Discard, r)
		}
		r.CloseWithError(err)
		unpacked <- err
	}()
	err := img.readLayer(ctx, i, false, func(layer *layerReader) error { return rewrite(w, layer, usage, filter) })
	w.CloseWithError(err)
	if unpackErr := <-unpacked; err == nil {
		err = unpackErr
	}
	return img.ofLayer(i, err)
}

// layerReader reads a layer's tar file from its start.
type layerReader struct {
	in     io.Reader
	offset int64

	file   *os.File // nil if the layer is split
	joiner *joiner  // nil otherwise
}

// entries returns a reader that skips content without reading it, where the layer allows that.
func (l *layerReader) entries() *tar.Reader {
	if l.joiner != nil {
		return tar.NewReader(l.joiner)
	}
	return tar.NewReader(l)
}

func (l *layerReader) Read(p []byte) (int, error) {
	n, err := l.in.Read(p)
	l.offset += int64(n)
	return n, err
}

// readLayer passes layer i to read, and then verifies all of it. hollow applies only to a split layer; see joiner.
func (img *Image) readLayer(ctx context.Context, i int, hollow bool, read func(*layerReader) error) error {
	if img.split != nil {
		var trusted func(digest.Digest) bool
		if hollow {
			trusted = img.trusts
		}
		return join(ctx, img.splitDir(i), &img.split[i], trusted, func(j *joiner) error { return read(&layerReader{in: j, joiner: j}) })
	}
	f, err := os.Open(img.layerPath(i))
	if err != nil {
		return err
	}
	sum := digest.SHA256.Digester()
	in := bufio.NewReaderSize(io.TeeReader(&meter{ctx: ctx, r: f, total: new(atomic.Int64)}, sum.Hash()), bufferBytes)
	if err = read(&layerReader{file: f, in: in}); err == nil {
		_, err = io.Copy(io.Discard, in)
	}
	if err == nil && sum.Digest() != img.DiffIDs[i] {
		err = mismatch(img.DiffIDs[i], sum.Digest())
	}
	return errors.Join(err, f.Close())
}

// rewrite copies a tar archive through a filter.
func rewrite(out io.Writer, in io.Reader, usage *Usage, filter headerFilter) error {
	buffered, buf := bufio.NewWriterSize(out, bufferBytes), make([]byte, bufferBytes)
	r, w := tar.NewReader(in), tar.NewWriter(buffered)
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
		if err := usage.add(h); err != nil {
			return err
		}
		if keep, err := filter(h); err != nil {
			return fmt.Errorf("%.200q: %w", h.Name, err)
		} else if !keep || h.Typeflag == tar.TypeXGlobalHeader {
			continue
		}
		//lint:ignore SA1019 The reader fills this field; PAXRecords has the same attributes.
		if h.Format, h.Xattrs = tar.FormatPAX, nil; h.Typeflag == tar.TypeGNUSparse { //nolint:staticcheck // PAXRecords has them too
			h.Typeflag = tar.TypeReg
		}
		if h.Typeflag != tar.TypeDir {
			h.Name = strings.TrimRight(h.Name, "/")
		}
		if err := w.WriteHeader(h); err != nil {
			return err
		}
		if _, err := io.CopyBuffer(w, struct{ io.Reader }{r}, buf); err != nil {
			return err
		}
	}
	if err := w.Close(); err != nil {
		return err
	}
	return buffered.Flush()
}

const (
	xattrPrefix     = "SCHILY.xattr."
	capabilityXattr = xattrPrefix + "security.capability"

	nobody = 65534 // owns the files whose owner is outside the IDRange
)

// confine changes an entry so that it grants nothing outside a container that has the IDs of ids.
func confine(h *tar.Header, ids IDRange) error {
	for _, id := range []*int{&h.Uid, &h.Gid} {
		if *id < 0 || *id >= ids.Count {
			*id = min(nobody, ids.Count-1)
		}
	}
	if isWhiteout(h) { // only its name counts; AUFS made it a hard link
		*h = tar.Header{Name: h.Name, Typeflag: tar.TypeReg, Size: h.Size}
		return checkWhiteout(h.Name)
	}
	capability := h.PAXRecords[capabilityXattr]
	maps.DeleteFunc(h.PAXRecords, func(key, _ string) bool { // trusted.* would control overlayfs; ACLs and labels refer to the host
		return !strings.HasPrefix(key, xattrPrefix+"user.")
	})
	// Revision 3 of vfs_cap_data is revision 2 plus the root user of the only namespace in which it is valid.
	const revision2Bytes = 20
	if len(capability) >= revision2Bytes {
		data := []byte(capability[:revision2Bytes])
		data[3] = 3
		h.PAXRecords[capabilityXattr] = string(binary.LittleEndian.AppendUint32(data, uint32(ids.First)))
	}
	return nil
}

// disown makes an entry one that any user can create, replace and remove. Whiteouts have been applied.
func disown(h *tar.Header) (bool, error) {
	h.PAXRecords, h.Mode = nil, h.Mode&0o1777|0o600
	if h.Typeflag == tar.TypeDir {
		h.Mode |= 0o700
	}
	return h.Typeflag != tar.TypeChar && h.Typeflag != tar.TypeBlock && !isWhiteout(h), nil
}
