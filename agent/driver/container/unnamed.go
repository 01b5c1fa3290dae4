package container

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	securejoin "github.com/cyphar/filepath-securejoin"
	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// An unnamed volume keeps a VOLUME of the image that the app file does not name. If the image has no files there, it is
// kept across releases like a named one. Otherwise those files may be code, which a new release must replace, so each
// release gets its own copy.

// ReleaseVolumesName is the directory in a release's own that holds its unnamed volumes.
const ReleaseVolumesName = ".starling-volumes"

// copyName is the volume in its directory below ReleaseVolumesName. That directory's time says when the copy was made.
const copyName = "data"

var notInNameRE = lazyregexp.New(`[^a-zA-Z0-9]+`)

// unnamedVolume returns the directory name for a path in the container. No named volume has a dot.
func unnamedVolume(target string) string {
	return fmt.Sprintf("%.64s.%.4x", strings.Trim(notInNameRE().ReplaceAllString(target, "-"), "-"), sha256.Sum256([]byte(target)))
}

// unnamed returns the image's VOLUME paths that need an unnamed volume, judging by their text.
func (o *order) unnamed() []string {
	kept := slices.AppendSeq([]string{o.DataMount}, maps.Keys(o.Volumes))
	return slices.DeleteFunc(slices.Clone(o.Declared), func(target string) bool {
		return starling.IsTransientPath(target) || slices.ContainsFunc(kept, func(dir string) bool { return isWithin(target, dir) })
	})
}

// ExclusiveVolume returns a path that only one release at a time may use, although the app file does not say so, or "".
func (c *Container) ExclusiveVolume() string {
	if paths := c.order.unnamed(); len(paths) > 0 && !c.spec.ShareVolumes {
		return paths[0]
	}
	return ""
}

// unnamedVolumes returns the host's directories of the unnamed volumes, by resolved path in the image at root.
func (o *order) unnamedVolumes(root string) map[string]string {
	kept := slices.AppendSeq([]string{o.DataMount}, maps.Keys(o.Volumes))
	volumes := map[string]string{}
	for _, declared := range o.unnamed() {
		from, err := imageDir(root, declared)
		target := resolveIn(root, declared)
		isKept := func(dir string) bool { return dir != "" && isWithin(target, resolveIn(root, dir)) }
		if err != nil || starling.IsTransientPath(target) || slices.ContainsFunc(kept, isKept) { // an invalid VOLUME is ignored
			continue
		}
		lasting := filepath.Join(o.VolumesDir, unnamedVolume(declared))
		own := filepath.Join(o.ReleaseDir, ReleaseVolumesName, unnamedVolume(declared), copyName)
		if volumes[target] = lasting; hasEntries(own) || !hasEntries(lasting) && hasFiles(from) {
			volumes[target] = own
		}
	}
	return volumes
}

func resolveIn(root, name string) string {
	if resolved, err := securejoin.SecureJoin(root, name); err == nil { // imageDir reports a loop
		return filepath.Join("/", strings.TrimPrefix(resolved, root))
	}
	return name
}

func hasEntries(dir string) bool {
	f, err := os.Open(dir)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // it was only read
	_, err = f.Readdirnames(1)
	return err == nil
}

// hasFiles ignores empty files, hidden ones such as .gitkeep, and the settings of a new home directory.
func hasFiles(dir string) (found bool) {
	_ = filepath.WalkDir(dir, func(name string, e fs.DirEntry, _ error) error { // dir may be ""
		if e != nil && e.IsDir() && slices.Contains([]string{".cache", ".config", ".ssh"}, e.Name()) && name != dir {
			return fs.SkipDir
		}
		if e == nil || !e.Type().IsRegular() || e.Name()[0] == '.' {
			return nil
		}
		if info, err := e.Info(); err == nil && info.Size() > 0 {
			found = true
			return fs.SkipAll
		}
		return nil
	})
	return found
}

// inheritUnnamed lets a new named volume continue the unnamed one of its path. A link keeps the data visible after a rollback.
func (o *order) inheritUnnamed(dir, target string) error {
	if _, err := os.Lstat(dir); err == nil || o.Volumes[target] != dir {
		return nil
	}
	lasting := filepath.Join(o.VolumesDir, unnamedVolume(target))
	if own := o.changedCopy(target); own != "" && !hasEntries(lasting) {
		if err := errors.Join(os.MkdirAll(o.VolumesDir, 0o700), unix.Rename(own, lasting)); err != nil && !hasEntries(lasting) { // another container may have done it
			return err
		}
	}
	if !hasEntries(lasting) {
		return nil
	}
	if err := os.Symlink(unnamedVolume(target), dir); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// Follows names the files of the release that runs now, whose unnamed volumes a new named volume continues.
func (c *Container) Follows(files string) { c.order.RunningDir = filepath.Dir(files) }

// changedCopy returns a release's copy of a VOLUME to which the app has written, or "". It prefers the running release's,
// and otherwise the one that was made last.
func (o *order) changedCopy(target string) (dir string) {
	releases, _ := os.ReadDir(filepath.Dir(o.ReleaseDir)) // without them there is no copy
	var newest time.Time
	for _, release := range releases {
		parent := filepath.Join(filepath.Dir(o.ReleaseDir), release.Name(), ReleaseVolumesName, unnamedVolume(target))
		switch info, err := os.Lstat(parent); {
		case err != nil || !changedSinceCopy(parent, func(string) bool { return false }):
		case release.Name() == filepath.Base(o.RunningDir):
			return filepath.Join(parent, copyName)
		case info.ModTime().After(newest):
			dir, newest = filepath.Join(parent, copyName), info.ModTime()
		}
	}
	return dir
}

// ChangedVolumes lists the unnamed volumes of a release that differ from the image, as paths from its directory.
// Changes to entries whose names skip accepts do not count.
func ChangedVolumes(release string, skip func(name string) bool) (paths []string, _ error) {
	entries, err := os.ReadDir(filepath.Join(release, ReleaseVolumesName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if name := filepath.Join(ReleaseVolumesName, e.Name()); changedSinceCopy(filepath.Join(release, name), skip) {
			paths = append(paths, name)
		}
	}
	return paths, err
}

// changedSinceCopy also reports true if it cannot tell.
func changedSinceCopy(parent string, skip func(string) bool) bool {
	var copied, entry unix.Stat_t
	if unix.Lstat(parent, &copied) != nil {
		return true
	}
	return filepath.WalkDir(filepath.Join(parent, copyName), func(name string, e fs.DirEntry, err error) error {
		switch {
		case e == nil && errors.Is(err, fs.ErrNotExist): // the copy was interrupted
			return nil
		case err != nil:
			return err
		case e.IsDir() && skip(e.Name()):
			return fs.SkipDir
		case e.IsDir() || skip(e.Name()):
			return nil
		}
		if err = unix.Lstat(name, &entry); err == nil && entry.Ctim.Nano() > copied.Mtim.Nano() {
			return errChanged
		}
		return err
	}) != nil
}

var errChanged = errors.New("changed")
