package proc

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A cgroup (v2) tracks the processes of a tree and kills them atomically. It is created below the agent's own, as
// starling-<app>/<tree>; see limits.go for releases with limits. If cgroups are unavailable or not writable, trees run
// without them.

// cgroupOf returns the directory of an app's cgroup, or "" if this process's cgroup is not mounted.
func cgroupOf(app string) string {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return ""
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return ""
	}
	here := cgroupIn(string(own), string(mounts))
	if here == "" {
		return ""
	}
	return filepath.Join(here, cgroupName(app))
}

func cgroupName(app string) string { return fmt.Sprintf("starling-%x", appMark(app)>>treeBits) }

// cgroupsOf lists the possible parent cgroups of an app's trees.
func cgroupsOf(app string) []string {
	return slices.DeleteFunc([]string{cgroupOf(app), limitedCgroupOf(app)}, func(dir string) bool { return dir == "" })
}

// cgroupIn returns a v2 cgroup's directory, given the contents of /proc/self/cgroup and /proc/self/mountinfo. On a host
// that also has v1 hierarchies, the v2 one may be mounted anywhere.
func cgroupIn(own, mounts string) string {
	path := ""
	for line := range strings.Lines(own) {
		if rest, ok := strings.CutPrefix(line, "0::"); ok {
			path = strings.TrimSpace(rest)
		}
	}
	for line := range strings.Lines(mounts) {
		mount, kind, ok := strings.Cut(line, " - ")
		f := strings.Fields(mount)
		if path == "" || strings.HasPrefix(path, "/..") || !ok || len(f) < 5 || !strings.HasPrefix(kind, "cgroup2 ") {
			continue
		}
		if rel, err := filepath.Rel(f[3], path); err == nil && rel != ".." && !strings.HasPrefix(rel, "../") {
			return filepath.Join(f[4], rel)
		}
	}
	return ""
}

// enterCgroup creates and opens a tree's cgroup below the app's, for starting its first process. It returns nil on failure.
func (k *Tree) enterCgroup(app string) *os.File {
	if app == "" {
		return nil
	}
	dir := filepath.Join(app, strconv.FormatUint(k.TreeID, 16))
	_ = os.Mkdir(app, 0o755) // a failure shows in the next Mkdir
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil // the cgroup is not delegated to this user
	}
	disablePSI(app, dir)
	f, err := os.Open(dir)
	if err != nil {
		return nil
	}
	return f
}

// disablePSI turns off pressure stall information (PSI) for cgroups. It costs a busy server five percent, and
// Starling does not read it.
func disablePSI(dirs ...string) {
	for _, dir := range dirs {
		_ = os.WriteFile(filepath.Join(dir, "cgroup.pressure"), []byte("0"), 0) // needs Linux 6.1 with PSI enabled
	}
}

// cgroups lists the directories of k's cgroups.
func (k *Tree) cgroups() []string {
	var out []string
	for _, app := range cgroupsOf(k.App) {
		if k.TreeID != 0 {
			out = append(out, filepath.Join(app, strconv.FormatUint(k.TreeID, 16)))
			continue
		}
		entries, err := os.ReadDir(app)
		if err != nil {
			continue // there is none
		}
		for _, e := range entries {
			if e.IsDir() && !slices.ContainsFunc(k.Spare, func(tree uint64) bool { return e.Name() == strconv.FormatUint(tree, 16) }) {
				out = append(out, filepath.Join(app, e.Name()))
			}
		}
	}
	return out
}

// inCgroup lists the processes in k's cgroups and their descendants.
func (k *Tree) inCgroup() []int {
	var out []int
	for _, top := range k.cgroups() {
		_ = filepath.WalkDir(top, func(path string, e os.DirEntry, err error) error {
			if err != nil || !e.IsDir() {
				return nil // it is being removed
			}
			b, err := os.ReadFile(filepath.Join(path, "cgroup.procs"))
			if err != nil {
				return nil
			}
			for word := range strings.FieldsSeq(string(b)) {
				if pid, err := strconv.Atoi(word); err == nil && pid > 0 {
					out = append(out, pid)
				}
			}
			return nil
		})
	}
	return out
}

// killCgroup kills all processes in k's cgroups atomically, so no fork escapes. It does nothing before Linux 5.14.
func (k *Tree) killCgroup() {
	for _, dir := range k.cgroups() {
		_ = os.WriteFile(filepath.Join(dir, "cgroup.kill"), []byte("1"), 0)
	}
}

// LeaveCgroups removes k's empty cgroups. It retries, because a cgroup stays busy briefly after its last process exits.
func (k *Tree) LeaveCgroups() {
	for _, top := range k.cgroups() {
		for tries := 1; !removeCgroup(top) && tries < maxBusyTries; tries++ {
			if len(k.inCgroup()) > 0 {
				return // still in use
			}
			time.Sleep(time.Millisecond)
		}
	}
	for _, app := range cgroupsOf(k.App) {
		_ = os.Remove(app) // refused while other trees are there
	}
}

// removeCgroup removes a cgroup and its descendants, and reports whether it is gone.
func removeCgroup(top string) bool {
	var dirs []string
	_ = filepath.WalkDir(top, func(path string, e os.DirEntry, err error) error {
		if err == nil && e.IsDir() {
			dirs = append(dirs, path)
		}
		return nil
	})
	for _, dir := range slices.Backward(dirs) {
		_ = os.Remove(dir) // a failure shows in the Stat below
	}
	_, err := os.Stat(top)
	return errors.Is(err, os.ErrNotExist)
}
