package selftest

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Work that fails for lack of a resource releases what it had taken, so a small remainder also counts as a shortage.
const (
	minFreeInodes      = 1000 // or minFreePercent, if that is less
	minFreeDescriptors = 8
	minFreeProcesses   = 2

	maxDataEntries = 32 // of the data directory that are checked, since each may be a mount point
)

func checkLimits(dataDir string) error {
	dir, err := os.Open(dataDir)
	if err != nil {
		return err
	}
	defer dir.Close()
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) == nil && uint64(dir.Fd())+minFreeDescriptors > limit.Cur { // open returns the lowest free number
		return unix.EMFILE
	}
	names, err := dir.Readdirnames(maxDataEntries)
	for _, name := range append(names, ".") {
		if path := filepath.Join(dataDir, name); lacksInodes(path) {
			return fmt.Errorf("%s: %w", path, errNoInodes)
		}
	}
	if groups, err := os.ReadFile("/proc/self/cgroup"); err == nil && lacksProcesses("/sys/fs/cgroup", string(groups)) {
		return unix.EAGAIN
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// lacksInodes is false for file systems that report no number of inodes.
func lacksInodes(path string) bool {
	var st unix.Statfs_t
	return unix.Statfs(path, &st) == nil && st.Files > 0 && st.Ffree <= min(st.Files/100*minFreePercent, minFreeInodes)
}

// lacksProcesses reports whether a cgroup of the process, or an ancestor, is at its limit. groups is the text of /proc/self/cgroup.
func lacksProcesses(root, groups string) bool {
	for line := range strings.Lines(groups) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 || fields[1] != "" && fields[1] != "pids" { // version 2 names no controller
			continue
		}
		for dir := filepath.Join(root, fields[1], fields[2]); strings.HasPrefix(dir, root); dir = filepath.Dir(dir) {
			if limit, limited := readNumber(dir, "pids.max"); limited {
				if used, ok := readNumber(dir, "pids.current"); ok && limit-used < minFreeProcesses {
					return true
				}
			}
		}
	}
	return false
}

func readNumber(dir, name string) (n int, ok bool) {
	text, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		return 0, false
	}
	n, err = strconv.Atoi(strings.TrimSpace(string(text)))
	return n, err == nil
}
