package worker

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/builds/buildinputs"
)

// maxLooseTags bounds the tags of a checkout whose lookup by name is noticed.
const maxLooseTags = 256

// tagWatch observes whether a build lists a checkout's tags, or resolves one of those in the commit's history.
// Git then opens both refs/tags and packed-refs. Neither suffices alone: git opens packed-refs even to resolve HEAD,
// and find(1) opens refs/tags.
type tagWatch struct {
	dir           string // refs/tags
	loose, packed accessWatch
}

// watchTags starts to observe a checkout. The caller must call end. It returns nil if an ignore file has removed the tags.
func watchTags(gitDir string, tags []buildinputs.Tag) *tagWatch {
	t := &tagWatch{dir: filepath.Join(gitDir, "refs", "tags")}
	removed := func(name string) bool { _, err := os.Lstat(name); return errors.Is(err, os.ErrNotExist) }
	if removed(t.dir) && removed(filepath.Join(gitDir, "packed-refs")) {
		return nil
	}
	if dirs, err := t.writeLoose(gitDir, tags[max(0, len(tags)-maxLooseTags):]); err != nil {
		t.loose.err = err
	} else {
		t.loose.start(dirs...)
	}
	t.packed.start(filepath.Join(gitDir, "packed-refs"))
	return t
}

// writeLoose gives each tag a file, which git opens to resolve its name. It returns t.dir and the directories in it.
func (t *tagWatch) writeLoose(gitDir string, tags []buildinputs.Tag) (dirs []string, err error) {
	dirs = []string{t.dir}
	for _, tag := range tags {
		file := filepath.Join(gitDir, filepath.FromSlash(tag.Name))
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return nil, err
		}
		if err := os.WriteFile(file, []byte(tag.Object+"\n"), 0o644); err != nil {
			return nil, err
		}
		for dir := filepath.Dir(file); len(dir) > len(t.dir) && !slices.Contains(dirs, dir); dir = filepath.Dir(dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs, nil
}

// hides reports whether the worker must not open a directory, because that would count as the build's access.
// The build has then written nothing there. t may be nil.
func (t *tagWatch) hides(dir string) bool { return t != nil && dir == t.dir && !t.loose.accessed() }

// end reports whether the tags were read. If they could not be watched, it assumes so and returns the cause.
// The lookup of a tag that does not exist opens only packed-refs, as resolving HEAD does. With anyRef, both count.
func (t *tagWatch) end(anyRef bool) (wereRead bool, err error) {
	if t == nil {
		return false, nil
	}
	wereRead = (anyRef || t.loose.accessed()) && t.packed.accessed()
	return wereRead, errors.Join(t.loose.close(), t.packed.close())
}

// accessWatch observes files, and directories with their entries, through inotify.
type accessWatch struct {
	mu   sync.Mutex
	fd   int
	open bool // fd is valid
	seen bool
	err  error
}

func (a *accessWatch) start(paths ...string) {
	a.fd, a.err = unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	a.open = a.err == nil
	for i := 0; i < len(paths) && a.err == nil; i++ {
		_, a.err = unix.InotifyAddWatch(a.fd, paths[i], unix.IN_OPEN|unix.IN_CREATE|unix.IN_MOVE|unix.IN_MOVE_SELF|unix.IN_ONESHOT)
	}
}

// accessed is false only while the watch works and has seen nothing.
func (a *accessWatch) accessed() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.open || a.err != nil || a.seen {
		return true
	}
	_, err := unix.Read(a.fd, make([]byte, unix.SizeofInotifyEvent+unix.NAME_MAX+1))
	a.seen = !errors.Is(err, unix.EAGAIN)
	return a.seen
}

func (a *accessWatch) close() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.open {
		return a.err
	}
	a.open = false
	return errors.Join(a.err, unix.Close(a.fd))
}
