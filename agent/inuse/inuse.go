// Package inuse finds processes that still use a directory.
package inuse

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

// maxLinks bounds the links in /proc that one search reads, which takes about a second.
const maxLinks = 250_000

// Check returns an error if another process has its working directory, an open or mapped file, or a bind mount below a
// directory, or if the search is too large. name is the directory's last path element and must be unique, since
// other mount namespaces have other paths. Processes that the caller may not inspect are skipped.
func Check(name string) error {
	all, err := os.ReadDir("/proc")
	if err != nil {
		return err
	}
	s := search{name: name, namespaces: map[string]bool{}}
	for _, e := range all {
		if pid, err := strconv.Atoi(e.Name()); err != nil || pid == os.Getpid() {
			continue
		}
		if s.uses("/proc/" + e.Name() + "/") {
			return fmt.Errorf("process %s uses it", e.Name())
		}
		if s.links > maxLinks {
			return fmt.Errorf("the host has more than %d open files", maxLinks)
		}
	}
	return nil
}

type search struct {
	name       string
	links      int
	namespaces map[string]bool // whose mounts have been read
}

// uses inspects one process. An error means that it has exited, or is not accessible.
func (s *search) uses(proc string) bool {
	if namespace, err := os.Readlink(proc + "ns/mnt"); err == nil && !s.namespaces[namespace] {
		if s.namespaces[namespace] = true; s.inFile(proc + "mountinfo") {
			return true
		}
	}
	if s.inLink(proc+"cwd") || s.inLink(proc+"root") || s.inFile(proc+"maps") {
		return true
	}
	fds, err := os.ReadDir(proc + "fd")
	return err == nil && slices.ContainsFunc(fds, func(fd os.DirEntry) bool { return s.inLink(proc + "fd/" + fd.Name()) })
}

func (s *search) inLink(path string) bool {
	if s.links++; s.links > maxLinks {
		return false
	}
	target, err := os.Readlink(path)
	return err == nil && strings.Contains(target, s.name)
}

func (s *search) inFile(path string) bool {
	text, err := os.ReadFile(path)
	return err == nil && bytes.Contains(text, []byte(s.name))
}
