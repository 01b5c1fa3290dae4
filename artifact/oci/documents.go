package oci

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/opencontainers/go-digest"
)

// documentCache keeps an image's indexes, manifests and configurations. The zero value keeps nothing.
type documentCache struct {
	dir        string
	repository string   // a document is valid only for the repository that served it
	used       []string // names in dir
}

func (c *documentCache) use(d digest.Digest) (path string) {
	name := digest.FromString(c.repository + "@" + d.String()).Encoded()
	c.used = append(c.used, name)
	return filepath.Join(c.dir, name)
}

// get returns nil if the document is missing or damaged.
func (c *documentCache) get(d digest.Digest) []byte {
	if c.dir == "" {
		return nil
	}
	if text, err := os.ReadFile(c.use(d)); err == nil && digest.FromBytes(text) == d {
		return text
	}
	return nil
}

func (c *documentCache) put(text []byte) error {
	if c.dir == "" {
		return nil
	}
	return errors.Join(os.MkdirAll(c.dir, 0o700), os.WriteFile(c.use(digest.FromBytes(text)), text, 0o600))
}

func (c *documentCache) prune() error {
	if c.dir == "" {
		return nil
	}
	return removeExcept(c.dir, c.used)
}
