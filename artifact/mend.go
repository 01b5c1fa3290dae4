package artifact

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"sync"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	mendDir      = "mending" // staging directory for replacement files
	mendFetches  = 4         // chunks that are fetched at once
	salvageBytes = 1 << 20
)

// Mend repairs the damage that [Tree.Check] found. fetch returns the content of chunk i. It is called concurrently, and
// Mend verifies its results.
//
// Replaced and extra entries are moved to the directory aside, next to the tree. Afterwards d.Extra lists only those
// that could not be moved. No process may run from the tree during the repair, but chunks may still be read.
func (t *Tree) Mend(ctx context.Context, d *Damage, aside string, fetch func(ctx context.Context, i int, buf []byte) ([]byte, error)) error {
	t.checkMu.Lock()
	defer t.checkMu.Unlock()
	m := &mending{t: t, d: d, aside: aside, made: map[int]bool{}}
	if err := m.run(ctx, fetch); err != nil {
		return fmt.Errorf("mend %s: %w", t.artifact.Short(), errors.Join(err, t.dir.RemoveAll(mendDir)))
	}
	return nil
}

type mending struct {
	t     *Tree
	d     *Damage
	aside string

	mu   sync.Mutex
	made map[int]bool // entries that have a replacement file in mendDir
}

func (m *mending) run(ctx context.Context, fetch func(context.Context, int, []byte) ([]byte, error)) error {
	t := m.t
	if err := errors.Join(t.dir.RemoveAll(mendDir), t.dir.Mkdir(mendDir, workDirMode)); err != nil {
		return err
	}
	for _, i := range slices.Sorted(maps.Keys(m.d.touch)) { // first, since a user other than root may have lost access
		if f := &t.manifest.Files[i]; f.Kind != starling.KindSymlink && f.Mode&^m.d.now[i].mode&0o700 != 0 {
			if err := t.root.Chmod(f.Path, fs.FileMode(f.Mode)); err != nil {
				return err
			}
		}
	}
	for i := range m.d.wrong { // includes resized and empty files, which may have no damaged chunk
		if t.manifest.Files[i].Kind == starling.KindFile {
			if err := m.begin(i); err != nil {
				return err
			}
		}
	}
	group, fetching := errgroup.WithContext(ctx)
	group.SetLimit(mendFetches)
	for _, i := range m.d.chunks {
		group.Go(func() error {
			c := t.manifest.Chunks[i]
			data, err := fetch(fetching, i, make([]byte, c.Size))
			if err == nil && (len(data) != c.Size || starling.DigestOf(data) != c.Digest) {
				err = starling.ErrCorrupt
			}
			if err == nil {
				err = m.fill(i, data)
			}
			if err != nil {
				return fmt.Errorf("chunk %d, %s: %w", i, c.Digest.Short(), err)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return m.place(ctx)
}

// begin creates the replacement file for entry i, as a copy of the damaged file if there is one.
func (m *mending) begin(i int) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.made[i] {
		return nil
	}
	f := &m.t.manifest.Files[i]
	to, err := m.t.dir.OpenFile(m.name(i), os.O_RDWR|os.O_CREATE|os.O_EXCL, workFileMode)
	if err != nil {
		return err
	}
	if m.d.now[i].kind() == unix.S_IFREG {
		err = m.salvage(to, f)
	}
	if err == nil {
		err = to.Truncate(f.Size)
	}
	m.made[i] = true
	return errors.Join(err, to.Close())
}

// salvage copies what can be read of a file; the rest is fetched.
func (m *mending) salvage(to *os.File, f *starling.File) error {
	from, err := m.t.root.Open(f.Path)
	if err != nil {
		return nil
	}
	buf := make([]byte, min(f.Size, salvageBytes))
	for at := int64(0); at < f.Size && err == nil; at += salvageBytes {
		n, _ := from.ReadAt(buf[:min(f.Size-at, salvageBytes)], at)
		_, err = to.WriteAt(buf[:n], at)
	}
	return errors.Join(err, from.Close())
}

func (m *mending) name(i int) string { return path.Join(mendDir, strconv.Itoa(i)) }

// fill writes chunk i to the replacements of the files whose content differs from it.
func (m *mending) fill(i int, data []byte) error {
	for _, e := range m.t.layout.Extents(nil, i) {
		part := data[:e.Length]
		data = data[e.Length:]
		if m.d.stamps[e.File].inode == exemptInode {
			continue
		}
		m.mu.Lock()
		made := m.made[e.File]
		m.mu.Unlock()
		if !made {
			old := make([]byte, e.Length)
			if err := m.t.readExtent(e, old); err == nil && string(old) == string(part) {
				continue // the damage is in another file of this chunk
			}
			if err := m.begin(e.File); err != nil {
				return err
			}
		}
		f, err := m.t.dir.OpenFile(m.name(e.File), os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = f.WriteAt(part, e.Offset)
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// place moves extra entries aside, installs the replacements and records the new stamps.
func (m *mending) place(ctx context.Context) error {
	t := m.t
	var stay []string
	for _, name := range m.d.Extra {
		if err := m.moveAside(name); err != nil { // it is a mount point, or another user owns it
			stay = append(stay, name)
		}
	}
	m.d.Extra = stay
	for i := range t.manifest.Files { // directories come before what they hold
		if m.d.wrong[i] || m.made[i] {
			if err := m.placeEntry(i); err != nil {
				return fmt.Errorf("%q: %w", t.manifest.Files[i].Path, err)
			}
		}
	}
	if err := t.files.reopen(os.O_RDONLY); err != nil { // drop the descriptors of replaced files
		return err
	}
	fresh := func(i int) bool {
		return m.d.stamps[i].inode != exemptInode && (m.d.wrong[i] || m.made[i] || m.d.touch[i] || t.manifest.Files[i].Kind == starling.KindDir)
	}
	if err := t.seal(ctx, fresh); err != nil {
		return err
	}
	now, _, err := t.survey(false)
	if err != nil {
		return err
	}
	for i := range now {
		if fresh(i) || m.d.suspect(i) {
			m.d.stamps[i] = now[i].stamp
		}
	}
	m.d.now = now
	if err := m.verify(ctx); err != nil {
		return err
	}
	return errors.Join(t.writeStamps(m.d.stamps), t.dir.RemoveAll(mendDir))
}

// placeEntry installs entry i, after moving aside anything at its path.
func (m *mending) placeEntry(i int) error {
	t, f := m.t, &m.t.manifest.Files[i]
	for dir := path.Dir(f.Path); dir != "."; dir = path.Dir(dir) { // parents that the manifest does not list may be damaged too
		if info, err := t.root.Lstat(dir); err == nil && !info.IsDir() {
			if err := m.moveAside(dir); err != nil {
				return err
			}
		}
	}
	if err := t.root.MkdirAll(path.Dir(f.Path), doneDirMode); err != nil {
		return err
	}
	if _, err := t.root.Lstat(f.Path); err == nil {
		if err := errors.Join(m.moveJournals(f.Path), m.moveAside(f.Path)); err != nil {
			return err
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := m.makeWritable(path.Dir(f.Path)); err != nil {
		return err
	}
	switch f.Kind {
	case starling.KindDir:
		return t.root.Mkdir(f.Path, workDirMode)
	case starling.KindSymlink:
		return t.root.Symlink(f.Link, f.Path)
	default:
		return t.dir.Rename(m.name(i), path.Join(FilesDir, f.Path))
	}
}

// moveJournals moves a SQLite database's journal files aside. They would corrupt the restored database, and the moved one needs them.
func (m *mending) moveJournals(database string) (err error) {
	for _, suffix := range []string{"-wal", "-shm", "-journal"} {
		_, built := m.t.entry(database + suffix)
		if info, statErr := m.t.root.Lstat(database + suffix); statErr == nil && info.Mode().IsRegular() && !built {
			err = errors.Join(err, m.moveAside(database+suffix))
		}
	}
	return err
}

// moveAside takes an entry out of the tree.
func (m *mending) moveAside(name string) error {
	t := m.t
	if err := m.makeWritable(path.Dir(name)); err != nil {
		return err
	}
	if info, err := t.root.Lstat(name); err == nil && info.IsDir() { // moving it changes its entry ".."
		if err := m.makeWritable(name); err != nil {
			return err
		}
	}
	to := path.Join(m.aside, name)
	if err := errors.Join(t.dir.MkdirAll(path.Dir(to), workDirMode), t.dir.RemoveAll(to)); err != nil {
		return err
	}
	return t.dir.Rename(path.Join(FilesDir, name), to)
}

// makeWritable lets the owner write to a directory; sealing gives it its mode back.
func (m *mending) makeWritable(dir string) error {
	info, err := m.t.root.Stat(dir)
	if err != nil || info.Mode().Perm()&0o300 == 0o300 {
		return err
	}
	return m.t.root.Chmod(dir, workDirMode)
}

// verify reads what was mended back, and counts it as held.
func (m *mending) verify(ctx context.Context) error {
	t := m.t
	var buf []byte
	for i, c := range t.manifest.Chunks {
		if err := ctx.Err(); err != nil {
			return err
		}
		extents := t.layout.Extents(nil, i)
		if !slices.ContainsFunc(extents, func(e starling.Extent) bool { return m.made[e.File] }) && !slices.Contains(m.d.chunks, i) {
			continue
		}
		if slices.ContainsFunc(extents, func(e starling.Extent) bool { return m.d.stamps[e.File].inode == exemptInode }) {
			continue // the chunk covers a file that a hook has changed
		}
		var err error
		if buf, err = t.read(i, c, buf); err != nil || starling.DigestOf(buf) != c.Digest {
			return fmt.Errorf("chunk %d is damaged again immediately after being written: %w", i, errors.Join(starling.ErrCorrupt, err))
		}
		t.hold(i)
	}
	return nil
}

// hold marks a repaired chunk as held.
func (t *Tree) hold(i int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.have.get(i) {
		t.have.set(i)
		t.held++
	}
}

// Moment is a snapshot of a tree's file metadata, taken by [Tree.Look].
type Moment struct{ now []found }

// Look takes a snapshot of the tree's file metadata, for a later call of [Tree.Exempt].
func (t *Tree) Look() (Moment, error) {
	now, _, err := t.survey(false)
	if err != nil {
		return Moment{}, fmt.Errorf("inspect %s: %w", t.artifact.Short(), err)
	}
	return Moment{now}, nil
}

// Exempt accepts the changes made since a snapshot, such as those of a hook that adapts files to this machine, and
// returns the changed paths. [Tree.Check] ignores them unless it is called with anew.
func (t *Tree) Exempt(since Moment) ([]string, error) {
	t.checkMu.Lock()
	defer t.checkMu.Unlock()
	now, _, err := t.survey(false)
	if err != nil {
		return nil, fmt.Errorf("look for changes in %s: %w", t.artifact.Short(), err)
	}
	stamps, err := t.readStamps(since.now)
	if err != nil {
		return nil, fmt.Errorf("look for changes in %s: %w", t.artifact.Short(), err)
	}
	var names []string
	for i := range now {
		f := &t.manifest.Files[i]
		if f.Kind == starling.KindDir && now[i].kind() == unix.S_IFDIR || now[i].stamp == since.now[i].stamp {
			continue
		}
		stamps[i] = stamp{inode: exemptInode}
		names = append(names, f.Path)
	}
	if len(names) == 0 {
		return nil, nil
	}
	return names, t.writeStamps(stamps)
}
