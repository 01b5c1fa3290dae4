package artifact

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Damage is how a finished tree differs from what was built.
type Damage struct {
	// Extra are entries that the artifact does not have, of a directory that is extra only itself.
	Extra []string

	t      *Tree
	wrong  map[int]bool // entries that are missing, of another kind or size, or lead elsewhere
	touch  map[int]bool // entries whose time or mode may be another
	chunks []int        // those that the files do not hold any more
	now    []found
	stamps []stamp
}

// Changed lists the built files that are missing or not what they were, so far as that is known before they are mended.
func (d *Damage) Changed() []string {
	bad := map[int]bool{}
	for i := range d.wrong {
		bad[i] = true
	}
	for _, i := range d.chunks {
		for _, e := range d.t.layout.Extents(nil, i) {
			if d.suspect(e.File) {
				bad[e.File] = true
			}
		}
	}
	var out []string
	for i := range bad {
		out = append(out, d.t.manifest.Files[i].Path)
	}
	slices.Sort(out)
	return out
}

// suspect reports whether a file is not known to be what it was.
func (d *Damage) suspect(i int) bool {
	return d.stamps[i].inode != freeInode && d.stamps[i] != d.now[i].stamp
}

// found is what stands at an entry's place; zero: nothing.
type found struct {
	stamp
	size int64
	mode uint32 // with the kind, as stat(2) has it
}

func (f found) kind() uint32 { return f.mode & unix.S_IFMT }

// kinds are the bits of stat(2) for the kinds of entry.
func kindBits(k starling.FileKind) uint32 {
	switch k {
	case starling.KindDir:
		return unix.S_IFDIR
	case starling.KindSymlink:
		return unix.S_IFLNK
	default:
		return unix.S_IFREG
	}
}

// survey looks at every entry, and with extra at what else there is.
func (t *Tree) survey(extra bool) (now []found, extras []string, err error) {
	now = make([]found, len(t.manifest.Files))
	dirs := []string{"."}
	for len(dirs) > 0 {
		dir := dirs[len(dirs)-1]
		dirs = dirs[:len(dirs)-1]
		err := t.surveyDir(dir, func(name string, st *unix.Stat_t) {
			i, listed := t.entry(name)
			switch {
			case listed:
				now[i] = found{stamp: stampOf(st), size: st.Size, mode: st.Mode}
				if t.manifest.Files[i].Kind != starling.KindDir {
					return // one in a file's place is moved as a whole
				}
			case !t.leadsTo(name):
				if extra {
					extras = append(extras, name)
				}
				return
			}
			if st.Mode&unix.S_IFMT == unix.S_IFDIR {
				dirs = append(dirs, name)
			}
		})
		if err != nil {
			return nil, nil, fmt.Errorf("inspect %q: %w", dir, err)
		}
	}
	return now, extras, nil
}

const surveyEntries = 1024 // of a directory, read at once

func (t *Tree) surveyDir(dir string, see func(string, *unix.Stat_t)) (err error) {
	d, err := t.root.Open(dir)
	if errors.Is(err, fs.ErrPermission) { // an artifact may shut a directory to everybody
		info, statErr := t.root.Stat(dir)
		if err = errors.Join(statErr, t.root.Chmod(dir, workDirMode)); err == nil {
			defer func() { err = errors.Join(err, t.root.Chmod(dir, info.Mode())) }()
			d, err = t.root.Open(dir)
		}
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	for {
		names, err := d.Readdirnames(surveyEntries)
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		for _, name := range names {
			var st unix.Stat_t
			if err := unix.Fstatat(int(d.Fd()), name, &st, unix.AT_SYMLINK_NOFOLLOW); errors.Is(err, unix.ENOENT) {
				continue
			} else if err != nil {
				return err
			}
			see(path.Join(dir, name), &st)
		}
	}
}

// entry returns the index of a path in the manifest, or where it would stand.
func (t *Tree) entry(name string) (int, bool) {
	return slices.BinarySearchFunc(t.manifest.Files, name, func(f starling.File, name string) int { return cmp.Compare(f.Path, name) })
}

// leadsTo reports whether a directory that is not listed holds entries that are.
func (t *Tree) leadsTo(name string) bool {
	i, _ := t.entry(name + "/") // "a-b" stands between "a" and "a/b"
	return i < len(t.manifest.Files) && strings.HasPrefix(t.manifest.Files[i].Path, name+"/")
}

// Check looks for what is not as it was built, and reads files only if they have changed since they were last known to
// be right. Anew is for a release that is activated: extra entries are looked for, and what a hook has changed
// (see Exempt) counts as well. It returns nil if there is nothing to mend, and ErrNotFound if the tree itself has been
// removed. The tree must be finished. Of 1 GB in 10,000 files that takes 0.07 s, or 8.4 s if all must be read (2 busy cores, ext4).
func (t *Tree) Check(ctx context.Context, anew bool) (*Damage, error) {
	t.checkMu.Lock()
	defer t.checkMu.Unlock()
	d, err := t.check(ctx, anew)
	if err != nil {
		return nil, fmt.Errorf("check %s: %w", t.artifact.Short(), err)
	}
	if len(d.Extra)+len(d.wrong)+len(d.touch)+len(d.chunks) == 0 {
		return nil, nil
	}
	return d, nil
}

func (t *Tree) check(ctx context.Context, anew bool) (*Damage, error) {
	if own, err := t.root.Stat("."); err != nil {
		return nil, err
	} else if now, err := t.dir.Stat(FilesDir); errors.Is(err, fs.ErrNotExist) || err == nil && !os.SameFile(own, now) {
		return nil, fmt.Errorf("the files have been removed: %w", starling.ErrNotFound)
	}
	now, extra, err := t.survey(anew)
	if err != nil {
		return nil, err
	}
	stamps, err := t.readStamps(now)
	if err != nil {
		return nil, err
	}
	d := &Damage{t: t, Extra: extra, wrong: map[int]bool{}, touch: map[int]bool{}, now: now, stamps: stamps}
	for i := range t.manifest.Files {
		if stamps[i].inode == freeInode {
			if !anew {
				continue
			}
			stamps[i].inode = doubtfulInode
		}
		if !anew && t.isRenewed(i, now[i], stamps[i]) {
			stamps[i] = stamp{inode: freeInode}
			continue
		}
		if err := t.checkEntry(d, i); err != nil {
			return nil, err
		}
	}
	return d, t.checkContent(ctx, d)
}

// isRenewed reports whether Python has compiled a module anew, as it does where the compiled file that was built names
// another time of its source. It would do so after each repair, and checks the file against the source by itself.
func (t *Tree) isRenewed(i int, now found, noted stamp) bool {
	name := t.manifest.Files[i].Path
	return path.Ext(name) == ".pyc" && path.Base(path.Dir(name)) == "__pycache__" &&
		now.kind() == unix.S_IFREG && noted.inode != doubtfulInode && now.stamp != noted
}

// checkEntry compares all but the content of an entry.
func (t *Tree) checkEntry(d *Damage, i int) error {
	f, now := &t.manifest.Files[i], d.now[i]
	if now.kind() != kindBits(f.Kind) || f.Kind == starling.KindFile && now.size != f.Size {
		d.wrong[i] = true
		return nil
	}
	switch {
	case f.Kind == starling.KindSymlink:
		if d.stamps[i] == now.stamp {
			return nil
		}
		target, err := t.root.Readlink(f.Path)
		if err != nil {
			return err
		}
		if target != f.Link {
			d.wrong[i] = true
		} else {
			d.touch[i] = true
		}
	case now.mode&0o7777 != f.Mode, f.Kind == starling.KindFile && d.stamps[i] != now.stamp:
		d.touch[i] = true
	}
	return nil
}

// checkContent reads the chunks of files that are not known to be what they were.
func (t *Tree) checkContent(ctx context.Context, d *Damage) error {
	var buf []byte
	for i, c := range t.manifest.Chunks {
		if err := ctx.Err(); err != nil {
			return err
		}
		suspect, lost := false, false
		for _, e := range t.layout.Extents(nil, i) {
			suspect = suspect || d.suspect(e.File)
			lost = lost || d.suspect(e.File) && d.now[e.File].kind() != unix.S_IFREG
		}
		if !suspect {
			continue
		}
		var err error
		if !lost {
			if buf, err = t.read(i, c, buf); err == nil && starling.DigestOf(buf) == c.Digest {
				continue
			}
		}
		// Whatever keeps it from being read, a new file will do.
		t.forget(i)
		d.chunks = append(d.chunks, i)
	}
	return nil
}
