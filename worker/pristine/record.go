package pristine

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// MaxEntries bounds the files of a Record. Each takes about 300 bytes of memory.
const MaxEntries = 500_000

var errTooLarge = fmt.Errorf("the commit has more than %d files", MaxEntries)

// Record describes a checkout as it was before a build. The zero value is empty. After an error of any method the caller
// must discard the record. Only Version may be called concurrently.
type Record struct {
	files       map[string]*file
	byInode     map[uint64]*file
	dirs        map[string]dirState // by dir.prefix
	conversions map[string]blob
	submodules  bool
	versions    uint64 // the last one assigned
}

// file is a regular file or a symlink.
type file struct {
	blob
	stamp    stamp
	version  uint64
	order    int64 // rank of its mtime in the first checkout
	retained bool  // by the last Retain or Survey
}

type stamp struct {
	inode              uint64
	size, mtime, ctime int64
	mode               uint32
}

func stampOf(st *unix.Stat_t) stamp {
	return stamp{st.Ino, st.Size, st.Mtim.Nano(), st.Ctim.Nano(), st.Mode}
}

// Len returns the number of recorded files and directories.
func (r *Record) Len() int { return len(r.files) + len(r.dirs) }

// HasSubmodules reports whether the commit of the last Seal has any.
func (r *Record) HasSubmodules() bool { return r.submodules }

// Version returns a number that stays the same for as long as a file is retained, and that the record gives to no other
// file. It returns 0 for a file that was created or modified since Seal. ctime is in Unix nanoseconds.
func (r *Record) Version(inode uint64, ctime int64) uint64 {
	if f := r.byInode[inode]; f != nil && f.stamp.ctime == ctime {
		return f.version
	}
	return 0
}

// Retained reports whether Retain has left a file in place. It is valid until Seal.
func (r *Record) Retained(path string) bool {
	f := r.files[path]
	return f != nil && f.retained
}

// Rewritten must be called for a file whose content the caller changes between Retain and Seal.
func (r *Record) Rewritten(path string) {
	if f := r.files[path]; f != nil {
		f.retained = false
	}
}

// Retain removes everything from a checkout except .git and the unmodified files that are the same in .git/index, which
// must be that of commit. It returns the index's other paths. remove deletes a tree without following symlinks.
func (r *Record) Retain(checkout, commit string, remove func(path string) error) (missing []string, err error) {
	x, err := readIndex(checkout, commit)
	if err != nil {
		return nil, err
	}
	if !maps.Equal(x.conversions(), r.conversions) {
		return nil, errors.New(".gitattributes or .lfsconfig has changed")
	}
	p := pruning{Record: r, checkout: checkout, remove: remove, wanted: make(map[string]*file, len(x.entries)), exempt: gitDir}
	for _, e := range x.entries {
		if f := r.files[e.path]; f != nil && f.blob == e.blob {
			p.wanted[e.path] = f
		}
	}
	if err := p.run(); err != nil {
		return nil, err
	}
	for _, e := range x.entries {
		if !r.Retained(e.path) {
			missing = append(missing, e.path)
		}
	}
	return missing, nil
}

// pruning is one pass that removes all but the wanted, unmodified files and their directories.
type pruning struct {
	*Record
	checkout string
	remove   func(path string) error
	wanted   map[string]*file
	exempt   string // a path to leave alone
	bytes    int64
}

func (p *pruning) run() error {
	for _, f := range p.files {
		f.retained = false
	}
	return inRoot(p.checkout, func(d dir) error {
		keep, err := p.directory(d)
		if err == nil && !keep {
			return errors.New("the build has modified all files, or the checkout's directory itself")
		}
		return err
	})
}

// directory prunes d, and reports whether it is unmodified and still has entries.
func (p *pruning) directory(d dir) (keep bool, err error) {
	if state, err := d.state(); err != nil || state != p.dirs[d.prefix] {
		return false, err
	}
	err = d.each(func(name string) error {
		if ok, err := p.entry(d, name); ok || err != nil {
			keep = true
			return err
		}
		return p.remove(filepath.Join(p.checkout, d.prefix, name))
	})
	return keep, err
}

func (p *pruning) entry(d dir, name string) (keep bool, err error) {
	path := d.prefix + name
	st, err := d.stat(name)
	if err != nil {
		return false, err
	}
	switch f := p.wanted[path]; {
	case path == p.exempt:
		return true, nil
	case f != nil:
		f.retained = f.stamp == stampOf(&st)
		keep = f.retained
	case p.dirs[path+"/"].mode == st.Mode:
		err = d.in(name, func(sub dir) (err error) {
			keep, err = p.directory(sub)
			return err
		})
	}
	if keep {
		p.bytes += st.Blocks * 512
	}
	return keep, err
}
