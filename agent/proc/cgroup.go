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

// Cgroups (v2) hold the processes of a tree together, and end them at once. They are made below the agent's
// own: starling-<app>/<tree>; those of releases with limits see limits.go. Where that is not allowed, or not there, trees do
// without.

// cgroupOf returns the cgroup of an app's processes; empty: this process is in none that has a place in the file system.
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

// cgroupsOf lists the cgroups that may hold those of an app's trees.
func cgroupsOf(app string) []string {
	return slices.DeleteFunc([]string{cgroupOf(app), limitedCgroupOf(app)}, func(dir string) bool { return dir == "" })
}

// cgroupIn finds the directory of the cgroup that own, of the form of /proc/self/cgroup, names, among mounts, of the
// form of /proc/self/mountinfo. Beside the hierarchies of v1 that of v2 may stand anywhere.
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

// enterCgroup makes the cgroup of a new tree in that of its app, for its first process to be started in; nil: there is none.
func (k *Tree) enterCgroup(app string) *os.File {
	if app == "" {
		return nil
	}
	dir := filepath.Join(app, strconv.FormatUint(k.TreeID, 16))
	_ = os.Mkdir(app, 0o755) // whether it is there, the next line tells
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil // not ours to divide
	}
	forgetPressure(app, dir)
	f, err := os.Open(dir)
	if err != nil {
		return nil
	}
	return f
}

// forgetPressure ends the kernel's account of who waits for what in some cgroups: it costs a busy server five percent, and nobody
// here reads it.
func forgetPressure(dirs ...string) {
	for _, dir := range dirs {
		_ = os.WriteFile(filepath.Join(dir, "cgroup.pressure"), []byte("0"), 0) // since Linux 6.1, and only where it keeps one
	}
}

// cgroups lists those of k.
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

// inCgroup lists who is in k's cgroups, and in those that they have made below.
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

// killCgroup kills all that are in k's cgroups at one instant, which no fork escapes. Linux before 5.14 has no file for that.
func (k *Tree) killCgroup() {
	for _, dir := range k.cgroups() {
		_ = os.WriteFile(filepath.Join(dir, "cgroup.kill"), []byte("1"), 0)
	}
}

// LeaveCgroups removes those of k's cgroups that are empty. The last process may count for a moment after its end.
func (k *Tree) LeaveCgroups() {
	for _, top := range k.cgroups() {
		for tries := 1; !removeCgroup(top) && tries < maxBusyTries; tries++ {
			if len(k.inCgroup()) > 0 {
				return // they stay
			}
			time.Sleep(time.Millisecond)
		}
	}
	for _, app := range cgroupsOf(k.App) {
		_ = os.Remove(app) // refused while other trees are there
	}
}

// removeCgroup removes a cgroup with those below, and reports whether it is gone.
func removeCgroup(top string) bool {
	var dirs []string
	_ = filepath.WalkDir(top, func(path string, e os.DirEntry, err error) error {
		if err == nil && e.IsDir() {
			dirs = append(dirs, path)
		}
		return nil
	})
	for _, dir := range slices.Backward(dirs) {
		_ = os.Remove(dir) // whether it worked, the next line tells
	}
	_, err := os.Stat(top)
	return errors.Is(err, os.ErrNotExist)
}
