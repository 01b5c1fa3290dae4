package basestore

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Retain removes all chunks but the given ones.
func (s *Store) Retain(chunks []starling.Chunk) error {
	if s == nil {
		return nil
	}
	wanted := make(map[string]bool, len(chunks))
	for _, c := range chunks {
		wanted[c.Digest.Hex()] = true
	}
	entries, err := os.ReadDir(s.dir)
	for _, e := range entries {
		if ownsName(e.Name()) && !wanted[e.Name()] {
			err = errors.Join(err, remove(filepath.Join(s.dir, e.Name())))
		}
	}
	return err
}
