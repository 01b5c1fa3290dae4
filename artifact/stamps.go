package artifact

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/host/fsutil"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// stampsFile records the metadata of a finished tree's files at the time they were last verified, so that a check reads
// only the files that have changed since.
//
//	magic    4 bytes  "SST1"
//	artifact 32 bytes
//	stamps   24 bytes for each of the manifest's entries: inode, modified, changed; big endian
//	crc      4 bytes  IEEE CRC-32 of all before, big endian
const (
	stampsFile  = "stamps"
	stampsMagic = "SST1"
	stampBytes  = 24
	// draftStampsFile has the stamps of an unfinished tree that was closed. replaceFile later renames it to stampsFile.
	draftStampsFile = stampsFile + ".tmp"
)

// stamp identifies a version of a file. Every modification changes it, because programs cannot set the ctime.
// See linkedTime for the exception.
type stamp struct {
	inode             uint64
	modified, changed int64 // mtime and ctime, in Unix nanoseconds
}

// fileTick is the coarsest granularity of the kernel's file timestamps.
const fileTick = 10 * time.Millisecond

// Sentinel values of stamp.inode.
const (
	exemptInode     = 0              // the entry is exempt from checks, because a hook has changed it
	unverifiedInode = math.MaxUint64 // the content must be verified even if the metadata is unchanged
)

func stampOf(st *unix.Stat_t) stamp {
	s := stamp{inode: st.Ino, modified: st.Mtim.Nano()}
	if !s.linked() {
		s.changed = st.Ctim.Nano()
	}
	return s
}

func encodeStamps(artifact starling.Digest, stamps []stamp) []byte {
	b := make([]byte, 0, len(stampsMagic)+len(artifact)+len(stamps)*stampBytes+4)
	b = append(append(b, stampsMagic...), artifact[:]...)
	for _, s := range stamps {
		b = binary.BigEndian.AppendUint64(b, s.inode)
		b = binary.BigEndian.AppendUint64(b, uint64(s.modified))
		b = binary.BigEndian.AppendUint64(b, uint64(s.changed))
	}
	return binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
}

// decodeStamps returns the stamps of n entries; ErrCorrupt if b does not hold them.
func decodeStamps(b []byte, artifact starling.Digest, n int) ([]stamp, error) {
	const head = len(stampsMagic) + len(starling.Digest{})
	if len(b) != head+n*stampBytes+4 || string(b[:4]) != stampsMagic || starling.Digest(b[4:head]) != artifact ||
		crc32.ChecksumIEEE(b[:len(b)-4]) != binary.BigEndian.Uint32(b[len(b)-4:]) {
		return nil, fmt.Errorf("%s: %w", stampsFile, starling.ErrCorrupt)
	}
	stamps := make([]stamp, n)
	for i := range stamps {
		at := b[head+i*stampBytes:]
		stamps[i] = stamp{
			inode:    binary.BigEndian.Uint64(at),
			modified: int64(binary.BigEndian.Uint64(at[8:])),
			changed:  int64(binary.BigEndian.Uint64(at[16:])),
		}
	}
	return stamps, nil
}

// loadStamps reads a file of stamps.
func (t *Tree) loadStamps(name string) ([]stamp, error) {
	f, err := t.dir.Open(name)
	if err != nil {
		return nil, err
	}
	n := len(t.manifest.Files)
	b, err := io.ReadAll(io.LimitReader(f, int64(n+8)*stampBytes))
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	return decodeStamps(b, t.artifact, n)
}

// readStamps returns the recorded stamps of a finished tree. If an earlier release left no stamps file,
// files that have not changed since the tree was finished count as intact.
func (t *Tree) readStamps(now []found) ([]stamp, error) {
	stamps, err := t.loadStamps(stampsFile)
	missing := errors.Is(err, fs.ErrNotExist)
	if errors.Is(err, starling.ErrCorrupt) || missing && !t.Unstamped() {
		return slices.Repeat([]stamp{{inode: unverifiedInode}}, len(now)), nil // verify every file
	}
	if !missing {
		return stamps, err
	}
	finished, err := t.dir.Stat(haveFile)
	if err != nil {
		return nil, err
	}
	stamps = make([]stamp, len(now))
	for i := range now {
		if now[i].changed < finished.ModTime().UnixNano() {
			stamps[i] = now[i].stamp
		} else {
			stamps[i].inode = unverifiedInode
		}
	}
	return stamps, nil
}

// stampAll records the stamps of a tree that has just been finished. Those of files and links are known.
func (t *Tree) stampAll(stamps []stamp) error {
	if err := t.stampDirectories(stamps); err != nil {
		return fmt.Errorf("record file metadata: %w", err)
	}
	if err := t.writeStamps(stamps); err != nil {
		return err
	}
	reliable, err := fsutil.TracksChanges(t.root)
	if reliable {
		t.mu.Lock()
		t.finishStamps = stamps
		t.mu.Unlock()
	}
	return err
}

// stampDirectories fills in the current stamps of the directories.
func (t *Tree) stampDirectories(stamps []stamp) (err error) {
	at := openat{root: t.root}
	defer func() { err = errors.Join(err, at.close()) }()
	var surveyed []found
	for i := range stamps {
		if t.manifest.Files[i].Kind != starling.KindDir {
			continue
		}
		st, err := at.stat(t.manifest.Files[i].Path)
		stamps[i] = stampOf(&st)
		if errors.Is(err, fs.ErrPermission) { // an artifact may contain a directory that even its owner cannot read
			if surveyed == nil {
				if surveyed, _, err = t.survey(false); err != nil {
					return err
				}
			}
			stamps[i] = surveyed[i].stamp
		} else if err != nil {
			return err
		}
	}
	return nil
}

// writeStamps saves the stamps. If necessary it waits for fileTick, so that any later modification gets a different
// ctime.
func (t *Tree) writeStamps(stamps []stamp) error {
	if err := replaceFile(t.dir, stampsFile, encodeStamps(t.artifact, stamps)); err != nil {
		return err
	}
	noted, err := t.dir.Stat(stampsFile)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(stamps, func(s stamp) bool { return s.changed >= noted.ModTime().UnixNano() }) {
		return awaitTick()
	}
	return nil
}

// doubt marks the files of the corrupt chunk i for verification if their metadata is unchanged, which indicates disk
// corruption.
func (t *Tree) doubt(i int) error {
	if !t.checkMu.TryLock() {
		return nil // a check or repair is running, and may be the source of this read
	}
	defer t.checkMu.Unlock()
	now, _, err := t.survey(false)
	if err != nil {
		return err
	}
	stamps, err := t.readStamps(now)
	if err != nil {
		return err
	}
	extents := t.layout.Extents(nil, i)
	for _, e := range extents {
		if now[e.File].stamp != stamps[e.File] {
			return nil // the file was modified, which Check detects anyway
		}
	}
	for _, e := range extents {
		stamps[e.File] = stamp{inode: unverifiedInode}
	}
	return t.writeStamps(stamps)
}

// replaceFile replaces a file so that a crash leaves the old or the new one.
func replaceFile(dir *os.Root, name string, b []byte) error {
	temp := name + ".tmp"
	f, err := dir.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if _, err = f.Write(b); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	if err := dir.Rename(temp, name); err != nil {
		return err
	}
	return syncPath(dir, ".")
}
