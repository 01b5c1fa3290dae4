package worker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// maxLooseObjects bounds the objects copied for one commit. More are fetched as a pack.
const maxLooseObjects = 500

// copyLoose copies a commit's missing objects from a local repository into a mirror, if all of them are loose, as they
// are after git commit. The following fetch then only sets refs. Otherwise it would inflate each changed file, search
// for a delta and hash the result, which takes seconds for a large file.
func (m *mirrors) copyLoose(ctx context.Context, mirror, repo, id string) error {
	dir := strings.TrimPrefix(repo, "file://")
	if !m.git.fileRepos || !filepath.IsAbs(dir) {
		return nil
	}
	from := filepath.Join(dir, ".git", "objects")
	if !isLoose(from, id) {
		if from = filepath.Join(dir, "objects"); !isLoose(from, id) {
			return nil
		}
	}
	// Copy commits last, parents first, so that an interruption never leaves a commit without its objects.
	for _, object := range slices.Backward(m.looseOf(ctx, mirror, from, id)) {
		if err := copyObject(from, filepath.Join(mirror, "objects"), object); errors.Is(err, os.ErrNotExist) {
			return nil // packed meanwhile
		} else if err != nil {
			return fmt.Errorf("mirror: %w", err)
		}
	}
	return nil
}

// looseOf lists the objects of a commit that a mirror lacks, the newest commit first.
// It returns nil unless the repository from has all of them as loose objects.
func (m *mirrors) looseOf(ctx context.Context, mirror, from, id string) []string {
	list := limitedBuffer{mostBytes: maxLooseObjects * (len(id) + 1)}
	call := gitCall{repo: mirror, env: []string{"GIT_ALTERNATE_OBJECT_DIRECTORIES=" + strconv.Quote(from)}, output: &list}
	if _, err := m.git.call(ctx, call, "rev-list", "--objects", "--no-object-names", "--topo-order", id, "--not", "--all"); err != nil {
		return nil // too many objects, or a shallow history: the fetch handles it or reports the error
	}
	objects := strings.Fields(string(list.text))
	if slices.ContainsFunc(objects, func(object string) bool { return !isLoose(from, object) }) {
		return nil
	}
	return objects
}

func loosePath(objects, id string) string { return filepath.Join(objects, id[:2], id[2:]) }

func isLoose(objects, id string) bool {
	info, err := os.Lstat(loosePath(objects, id))
	return err == nil && info.Mode().IsRegular()
}

// mayLink reports whether an object has the owner and mode that a copy would get, so that no other user can change it.
func mayLink(path string) bool {
	var st unix.Stat_t
	return unix.Lstat(path, &st) == nil && st.Mode == unix.S_IFREG|0o444 && int(st.Uid) == os.Geteuid()
}

// copyObject copies a loose object, whole or not at all. Like git clone, it prefers a hard link.
func copyObject(from, to, id string) error {
	target, temp := loosePath(to, id), filepath.Join(to, "tmp_loose")
	if err := errors.Join(os.MkdirAll(filepath.Dir(target), 0o755), os.RemoveAll(temp)); err != nil {
		return err
	}
	if mayLink(loosePath(from, id)) && os.Link(loosePath(from, id), target) == nil {
		return nil // otherwise it is copied, for example from another file system
	}
	if err := copyFile(loosePath(from, id), temp); err != nil {
		return err
	}
	if err := os.Chmod(temp, 0o444); err != nil {
		return err
	}
	return os.Rename(temp, target)
}

// limitedBuffer is a writer that fails beyond a length.
type limitedBuffer struct {
	text      []byte
	mostBytes int
}

func (w *limitedBuffer) Write(p []byte) (int, error) {
	if len(w.text)+len(p) > w.mostBytes {
		return 0, fmt.Errorf("more than %d bytes", w.mostBytes)
	}
	w.text = append(w.text, p...)
	return len(p), nil
}
