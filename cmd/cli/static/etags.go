package static

import (
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"
)

// maxETags is the number of files at which the cache is emptied.
const maxETags = 1 << 16

// etags caches entity tags. They are hashes of the content, so they agree between machines and between releases.
type etags struct {
	mu     sync.Mutex
	byPath map[string]*etag
}

type etag struct {
	mu    sync.Mutex  // held while hashing, so that concurrent requests read a file once
	info  fs.FileInfo // of the file that was hashed; nil before that
	value string
}

func (c *etags) entry(path string) *etag {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byPath == nil || len(c.byPath) >= maxETags {
		c.byPath = map[string]*etag{}
	}
	if c.byPath[path] == nil {
		c.byPath[path] = &etag{}
	}
	return c.byPath[path]
}

// of returns the quoted tag of a file, without moving its offset.
func (c *etags) of(f *os.File, info fs.FileInfo) (string, error) {
	e := c.entry(f.Name())
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.info != nil && os.SameFile(e.info, info) && e.info.Size() == info.Size() && e.info.ModTime().Equal(info.ModTime()) {
		return e.value, nil
	}
	hash := sha256.New()
	if _, err := io.Copy(hash, io.NewSectionReader(f, 0, info.Size())); err != nil {
		return "", err
	}
	e.info, e.value = info, fmt.Sprintf(`"%x"`, hash.Sum(nil)[:16])
	return e.value, nil
}
