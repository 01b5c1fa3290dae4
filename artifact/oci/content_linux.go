package oci

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"hash"
	"io"

	"golang.org/x/sys/unix"
)

// contentWriter fills the regular files of one layer.
type contentWriter struct {
	layer *layerReader
	buf   []byte

	store    *FileStore // nil: files hold their own content
	storeDir int
	sum, mac hash.Hash
	index    []byte // the names of the stored files that the layer uses
}

func newContentWriter(layer *layerReader, store *FileStore) (c *contentWriter, err error) {
	c = &contentWriter{layer: layer, buf: make([]byte, bufferBytes), store: store}
	if store != nil {
		c.sum, c.mac = sha256.New(), hmac.New(sha256.New, store.key)
		c.storeDir, err = unix.Open(store.dir, dirFlags, 0)
	}
	return c, err
}

func (c *contentWriter) close() error {
	if c.store == nil {
		return nil
	}
	return unix.Close(c.storeDir)
}

// put stores the content of the layer's current entry, and returns the redirect for its stub. If the file is to hold its own
// content, it reads nothing and returns "".
func (c *contentWriter) put(entry io.Reader, size int64) (string, error) {
	if c.store == nil || size == 0 {
		return "", nil
	}
	if j := c.layer.joiner; j != nil {
		sum, ok, err := j.fileOf(size)
		if err != nil || !ok { // a sparse file
			return "", cmp.Or(err, errUnusual)
		}
		return c.putAs(sum, func(to int) error { return j.copyContent(descriptor(to)) })
	}
	start, head := c.layer.offset, c.buf[:min(size, bufferBytes)]
	if _, err := io.ReadFull(entry, head); err != nil {
		return "", err
	}
	c.sum.Reset()
	c.sum.Write(head)
	if err := c.copy(c.sum, entry); err != nil {
		return "", err
	}
	if c.layer.offset-start != size { // a sparse file
		return "", errUnusual
	}
	return c.putAs(contentSum(c.sum.Sum(nil)), func(to int) error {
		if size > bufferBytes {
			return c.copy(descriptor(to), io.NewSectionReader(c.layer.file, start, size))
		}
		_, err := descriptor(to).Write(head)
		return err
	})
}

// putAs calls write unless the store has content with this digest.
func (c *contentWriter) putAs(sum contentSum, write func(fd int) error) (redirect string, _ error) {
	c.mac.Reset()
	c.mac.Write(sum[:])
	name := nameOf(c.mac.Sum(nil))
	if err := c.store.put(c.storeDir, name, write); err != nil {
		return "", err
	}
	c.index = append(c.index, name[:]...)
	return redirectPrefix + string(name[:]), nil
}

func (c *contentWriter) copy(to io.Writer, from io.Reader) error {
	_, err := io.CopyBuffer(to, from, c.buf)
	return err
}

// descriptor writes to a file without the system calls that an os.File adds.
type descriptor int

func (d descriptor) Write(p []byte) (int, error) {
	for done := 0; done < len(p); {
		n, err := unix.Write(int(d), p[done:])
		if err != nil {
			return done, err
		}
		done += n
	}
	return len(p), nil
}
