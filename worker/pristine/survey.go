package pristine

import (
	"errors"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Survey is how a checkout differs from its Record.
type Survey struct {
	// Changed has the entries that must be removed, with all below them, to leave only unmodified files. The paths start
	// with that of the checkout, and lead through no symlink.
	Changed []string
	// Bytes is the disk space of the rest.
	Bytes int64
}

// Survey compares a checkout with the record, and modifies no file.
func (r *Record) Survey(checkout string) (*Survey, error) {
	s := &Survey{}
	p := pruning{Record: r, checkout: checkout, wanted: r.files, remove: func(path string) error {
		if s.Changed = append(s.Changed, path); len(s.Changed) > MaxEntries {
			return errors.New("the build has written too many files")
		}
		return nil
	}}
	if err := p.run(); err != nil {
		return nil, err
	}
	s.Bytes = p.bytes
	return s, nil
}

// PlainDirs returns the directories below which the latest survey s found only unmodified, regular files that are neither
// executable nor special. Their paths start with that of the checkout.
func (r *Record) PlainDirs(checkout string, s *Survey, special func(base string) bool) map[string]bool {
	plain := map[string]bool{} // by dir.prefix
	mark := func(path string, value bool) {
		for i := len(path) - 1; i >= 0; i-- {
			if path[i] != '/' {
				continue
			}
			if was, ok := plain[path[:i+1]]; ok && (value || !was) {
				return
			}
			plain[path[:i+1]] = value
		}
	}
	for path, f := range r.files {
		mark(path, f.retained && f.mode == unix.S_IFREG|0o644 && !special(filepath.Base(path)))
	}
	for _, path := range s.Changed {
		mark(path[len(checkout)+1:], false)
	}
	dirs := make(map[string]bool, len(plain))
	for prefix, value := range plain {
		dirs[filepath.Join(checkout, prefix)] = value
	}
	return dirs
}
