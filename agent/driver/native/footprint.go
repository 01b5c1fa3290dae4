package native

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	securejoin "github.com/cyphar/filepath-securejoin"
	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/proc"
)

// Limits of the search for PID files in each directory that a container keeps. PostgreSQL's can be at VERSION/NAME/postmaster.pid.
const (
	pidFileDepth = 3
	pidFileDirs  = 256
)

// footprint is what a running process may share with the next release. Paths are as the process sees them.
type footprint struct {
	pids     []int
	ownPIDs  []int                  // the same processes, as they number themselves
	network  int                    // a process in their network namespace
	pidFiles []string               // paths on the host
	shared   func(path string) bool // also for names of abstract sockets
	data     func(path string) bool
}

func (d *Driver) footprintOf(m *member, nextDir string) (*footprint, error) {
	pids := members{m}.pids()
	if m.spec.Launcher != nil {
		return containerFootprint(pids, m.spec.Launcher.SharedDirs(), m.part.Goal.Deploy.Container.Port == 0)
	}
	return &footprint{
		pids: pids, ownPIDs: pids, network: os.Getpid(), pidFiles: findPIDFiles(d.conf.DataDir, 1),
		shared: func(path string) bool { // the previous release's own directory is not
			return m.spec.Dir == nextDir || path[0] == '@' || filepath.IsAbs(path) && !strings.HasPrefix(path, m.spec.Dir+"/")
		},
		data: func(path string) bool { return strings.HasPrefix(path, d.conf.DataDir+"/") },
	}, nil
}

// containerFootprint covers those of pids that are in the container. Of its files, it shares only those in dirs of the host.
func containerFootprint(pids []int, dirs []string, hostNetwork bool) (*footprint, error) {
	f, first := &footprint{network: os.Getpid()}, 0
	level := len(namespacePIDs(os.Getpid()))
	for _, pid := range pids {
		if ids := namespacePIDs(pid); len(ids) > level {
			f.pids, f.ownPIDs = append(f.pids, pid), append(f.ownPIDs, ids[level])
			if ids[level] == 1 && first == 0 {
				f.network, first = pid, pid
			}
		}
	}
	// Everything else in a container is on its overlay or in memory, and so on another device.
	devices := map[uint64]bool{}
	for _, dir := range dirs {
		var st unix.Stat_t
		if err := unix.Stat(dir, &st); err != nil {
			return nil, fmt.Errorf("inspect %s: %w", dir, err)
		}
		devices[st.Dev] = true
		f.pidFiles = append(f.pidFiles, findPIDFiles(dir, pidFileDepth)...)
	}
	searched := map[[2]uint64]bool{}
	for _, pid := range f.pids { // a database usually works in its data directory, however deep that is
		var st unix.Stat_t
		if cwd := proc.File(pid, "cwd"); unix.Stat(cwd, &st) == nil && devices[st.Dev] && !searched[[2]uint64{st.Dev, st.Ino}] {
			searched[[2]uint64{st.Dev, st.Ino}] = true
			f.pidFiles = append(f.pidFiles, findPIDFiles(cwd, 1)...)
		}
	}
	f.data = func(path string) bool {
		var st unix.Stat_t
		dir, err := securejoin.SecureJoin(proc.File(first, "root"), filepath.Dir(path))
		return err == nil && unix.Stat(dir, &st) == nil && devices[st.Dev]
	}
	f.shared = func(path string) bool {
		if path[0] == '@' {
			return hostNetwork
		}
		if filepath.IsAbs(path) {
			return f.data(path)
		}
		return slices.ContainsFunc(f.pids, func(pid int) bool {
			cwd, err := os.Readlink(proc.File(pid, "cwd"))
			return err == nil && f.data(filepath.Join(cwd, path))
		})
	}
	return f, nil
}

// namespacePIDs returns a process's IDs from the outermost PID namespace to its own, or nothing if it has exited.
func namespacePIDs(pid int) (ids []int) {
	status, _ := os.ReadFile(proc.File(pid, "status")) // empty after an exit
	_, rest, _ := strings.Cut(string(status), "\nNSpid:")
	line, _, _ := strings.Cut(rest, "\n")
	for word := range strings.FieldsSeq(line) {
		if id, err := strconv.Atoi(word); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// findPIDFiles searches breadth first for files named *.pid. Depth 1 is dir itself.
func findPIDFiles(dir string, depth int) (files []string) {
	queue := []string{dir}
	for i := 0; i < len(queue); i++ {
		entries, _ := os.ReadDir(queue[i]) // a missing directory has no such file
		for _, e := range entries {
			name := filepath.Join(queue[i], e.Name())
			switch {
			case e.Type().IsRegular() && filepath.Ext(name) == ".pid":
				files = append(files, name)
			case e.IsDir() && len(queue) < pidFileDirs && strings.Count(strings.TrimPrefix(name, dir), "/") < depth:
				queue = append(queue, name)
			}
		}
	}
	return files
}
