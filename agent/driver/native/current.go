package native

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/proc"
)

// While releases overlap, the link "current" still leads to the previous one. A new process that reaches its files through
// the link runs the previous code, and would pass its check with it. It is then started again after the link has moved.

var errUsedCurrent = errors.New(`the link "current" was used while it still led to the previous release`)

// currentWatch notices the use of the link during a trial. A nil one notices nothing.
type currentWatch struct {
	link, previous string
}

// watchCurrent resets the link's access time, which the kernel sets whenever anything follows it.
func watchCurrent(link, previous string) (*currentWatch, error) {
	times := []unix.Timespec{{Sec: 1}, {Nsec: unix.UTIME_OMIT}}
	return &currentWatch{link, previous}, unix.UtimesNanoAt(unix.AT_FDCWD, link, times, unix.AT_SYMLINK_NOFOLLOW)
}

// followed also catches a file that was read and closed, except on a file system with noatime.
// It cannot tell who followed the link, so it counts only once the release has passed.
func (w *currentWatch) followed() error {
	var st unix.Stat_t
	if w == nil || unix.Lstat(w.link, &st) != nil || st.Atim.Sec == 1 {
		return nil
	}
	return errUsedCurrent
}

// usedBy fails if a process has a file of the previous release in use, or names one in its arguments.
func (w *currentWatch) usedBy(started members) error {
	if w == nil {
		return nil
	}
	for _, pid := range started.pids() {
		var texts []string // a process that has exited or cannot be inspected has none
		links, _ := filepath.Glob(proc.File(pid, "fd/*"))
		for _, link := range append(links, proc.File(pid, "cwd"), proc.File(pid, "exe")) {
			if to, err := os.Readlink(link); err == nil {
				texts = append(texts, to)
			}
		}
		for _, name := range []string{"cmdline", "maps"} {
			if b, err := os.ReadFile(proc.File(pid, name)); err == nil {
				texts = append(texts, string(b))
			}
		}
		if slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, w.previous) || strings.Contains(text, w.link) }) {
			return fmt.Errorf("%w, by process %d", errUsedCurrent, pid)
		}
	}
	return nil
}
