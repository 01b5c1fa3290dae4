package container

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	securejoin "github.com/cyphar/filepath-securejoin"
	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/artifact/oci"
)

const (
	// bundleDir is where the runtime finds the bundle, in the launcher's mount namespace only. The container's root user must be able
	// to reach it, which rules out the agent's data directory. Every host has this directory, and the runtime does not use it.
	bundleDir = "/dev/shm"
	rootName  = "rootfs"
	lowerDir  = "l" // in a scratch directory: short links to the layers, because mount options are limited to one page
)

// mountBundle gives this thread a mount namespace in which bundleDir holds the container's file systems.
func (o *order) mountBundle() ([]bind, error) {
	lower, stubs := o.lowerDirs()
	scratch, err := o.makeScratch(lower)
	if err != nil {
		return nil, err
	}
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return nil, fmt.Errorf("create a mount namespace: %w", err)
	}
	m := &mounter{dir: filepath.Join(scratch, "bundle")}
	m.mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, "")
	m.mount("tmpfs", m.dir, "tmpfs", unix.MS_NODEV, "mode=0711")
	m.overlay(scratch, len(lower), stubs)
	if m.err == nil {
		m.err = o.restoreImplied(filepath.Join(m.dir, rootName))
	}
	m.keptData(o)
	m.linkMtab()
	m.bind(filepath.Join(o.Store, initDir), initDir, unix.MS_RDONLY, initMount)
	m.hostFiles(o)
	m.copySecrets(o)
	m.protectCgroups()
	if m.err == nil {
		m.err = unix.Chdir("/")
	}
	m.mount(m.dir, bundleDir, "", unix.MS_MOVE, "")
	return m.binds, m.err
}

// lowerDirs returns the overlay's lower directories, the topmost first. If any has stubs, the last is the file store.
func (o *order) lowerDirs() (dirs []string, stubs bool) {
	for _, id := range o.Layers {
		dir, hasStubs := layerRoot(o.Store, id)
		dirs, stubs = append(dirs, dir), stubs || hasStubs
	}
	if stubs {
		dirs = append(dirs, oci.StoreLowerDir(filepath.Join(o.Store, filesDir)))
	}
	return dirs, stubs
}

// mounter assembles a bundle. After the first error it does nothing more.
type mounter struct {
	dir   string
	binds []bind
	err   error
}

func (m *mounter) mount(source, target, kind string, flags uintptr, options string) {
	if m.err != nil {
		return
	}
	if err := unix.Mount(source, target, kind, flags, options); err != nil {
		m.err = fmt.Errorf("mount %s at %s: %w", source, target, err)
	}
}

func (m *mounter) mkdir(name string) string {
	dir := filepath.Join(m.dir, name)
	if m.err == nil {
		m.err = errors.Join(os.Mkdir(dir, 0o755), os.Chmod(dir, 0o755))
	}
	return dir
}

func (m *mounter) overlay(scratch string, layers int, stubs bool) {
	root, lower := m.mkdir(rootName), make([]string, layers)
	for i := range lower {
		lower[i] = filepath.Join(lowerDir, strconv.Itoa(i))
	}
	if m.err == nil {
		m.err = unix.Chdir(scratch)
	}
	// Without volatile (Linux 5.10), each container's exit would wait for the whole disk to be flushed.
	options := "lowerdir=" + strings.Join(lower, ":") + ",upperdir=upper,workdir=work,index=off"
	if stubs && m.err == nil {
		// Redirects are resolved below the stub's layer, so this whiteout hides the file store only from the container.
		// Data-only layers would do the same, but need Linux 6.5.
		m.err = unix.Mknod(filepath.Join("upper", oci.ContentDir), unix.S_IFCHR, 0)
		options += ",metacopy=on"
	}
	if m.err == nil && unix.Mount("overlay", root, "overlay", unix.MS_NODEV, options+",volatile") != nil {
		m.mount("overlay", root, "overlay", unix.MS_NODEV, options)
	}
}

// linkMtab provides /etc/mtab as Docker does. No process can change the tree yet.
func (m *mounter) linkMtab() {
	var etc string
	if m.err == nil {
		etc, m.err = securejoin.SecureJoin(filepath.Join(m.dir, rootName), "etc")
	}
	if _, err := os.Lstat(etc); m.err == nil && err != nil {
		m.err = makeRoot(etc)
	}
	if link := filepath.Join(etc, "mtab"); m.err == nil {
		m.err = errors.Join(os.RemoveAll(link), os.Symlink("/proc/mounts", link), os.Lchown(link, IDs.First, IDs.First))
	}
}

// bind mounts a directory at each non-empty target.
func (m *mounter) bind(source, name string, flags uintptr, targets ...string) {
	dir := m.mkdir(name)
	m.mount(source, dir, "", unix.MS_BIND, "")
	m.mount("", dir, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_NOSUID|unix.MS_NODEV|flags, "")
	for _, target := range targets {
		if target != "" {
			m.binds = append(m.binds, bind{name, target})
		}
	}
}

// copy makes a file that every user of the container can read and none can change.
func (m *mounter) copy(source, name string) {
	if m.err != nil {
		return
	}
	content, err := os.ReadFile(source)
	to := filepath.Join(m.dir, name)
	m.err = errors.Join(err, os.WriteFile(to, content, 0o444), os.Chmod(to, 0o444))
}

// copySecrets mounts copies of the secret files at their usual path. They belong to the container's user. Other users can
// read them only if that is root, because such images often read them after changing their user.
func (m *mounter) copySecrets(o *order) {
	if o.Secrets == "" || m.err != nil {
		return
	}
	uid, gid, mode := IDs.First+int(o.User.UID), IDs.First+int(o.User.GID), fs.FileMode(0o400)
	if o.User.UID == 0 {
		mode = 0o444
	}
	var entries []fs.DirEntry
	entries, m.err = os.ReadDir(o.Secrets)
	dir := m.mkdir("secrets")
	m.mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, fmt.Sprintf("size=64m,mode=0555,uid=%d,gid=%d", uid, gid))
	for _, e := range entries {
		m.copy(filepath.Join(o.Secrets, e.Name()), filepath.Join("secrets", e.Name()))
		if file := filepath.Join(dir, e.Name()); m.err == nil {
			m.err = errors.Join(os.Chmod(file, mode), os.Chown(file, uid, gid))
		}
	}
	m.binds = append(m.binds, bind{"secrets", o.Secrets})
}

// protectCgroups makes all cgroup hierarchies read-only in this namespace; see runtimeArgs.
func (m *mounter) protectCgroups() {
	if m.err == nil { // crun refuses a hybrid layout, even when it manages no cgroups; other hosts lack this mount
		_ = unix.Unmount("/sys/fs/cgroup/unified", unix.MNT_DETACH)
	}
	mounts, err := os.ReadFile("/proc/thread-self/mounts")
	m.err = errors.Join(m.err, err)
	if !strings.Contains(string(mounts), " /sys/fs/cgroup") { // as under ip netns exec; runc insists on a hierarchy
		m.mount("cgroup2", "/sys/fs/cgroup", "cgroup2", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "")
		mounts = []byte("cgroup2 /sys/fs/cgroup cgroup2")
	}
	for line := range strings.Lines(string(mounts)) {
		if f := strings.Fields(line); len(f) > 2 && strings.HasPrefix(f[2], "cgroup") && strings.HasPrefix(f[1], "/sys/fs/cgroup") {
			if _, err := os.Stat(f[1]); err == nil { // otherwise another mount hides it
				m.mount("", f[1], "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY|unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "")
			}
		}
	}
}

// makeScratch makes the directory for this container's changes, and removes those of containers that have exited.
func (o *order) makeScratch(lower []string) (string, error) {
	all := filepath.Join(o.Store, scratchDir)
	if _, err := sweepScratch(all); err != nil {
		fmt.Fprintln(os.Stderr, "starling: cannot remove the files of an earlier container:", err)
	}
	dir := filepath.Join(all, scratchName(os.Getpid()))
	err := errors.Join(os.MkdirAll(filepath.Join(dir, lowerDir), 0o700), makeRoot(filepath.Join(dir, "upper")),
		os.Mkdir(filepath.Join(dir, "work"), 0o700), os.Mkdir(filepath.Join(dir, "bundle"), 0o700))
	for i, layer := range lower {
		err = errors.Join(err, os.Symlink(layer, filepath.Join(dir, lowerDir, strconv.Itoa(i))))
	}
	return dir, err
}

// scratchName identifies a process by its ID and start time. It is empty if there is no such process.
func scratchName(pid int) string {
	const startTime = 19 // among the fields after the name; see proc_pid_stat(5)
	stat, err := os.ReadFile(proc.File(pid, "stat"))
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	if err != nil || len(fields) <= startTime {
		return ""
	}
	return strconv.Itoa(pid) + "-" + fields[startTime]
}

// sweepScratch removes the scratch directories of exited containers, and returns the layers that the others use.
func sweepScratch(all string) (map[string]bool, error) {
	inUse := map[string]bool{}
	entries, err := os.ReadDir(all)
	for _, e := range entries {
		dir := filepath.Join(all, e.Name())
		number, _, _ := strings.Cut(e.Name(), "-")
		if pid, parseErr := strconv.Atoi(number); parseErr != nil || scratchName(pid) != e.Name() {
			err = errors.Join(err, os.RemoveAll(dir))
			continue
		}
		for i := 0; ; i++ {
			layer, missing := os.Readlink(filepath.Join(dir, lowerDir, strconv.Itoa(i)))
			if missing != nil {
				break
			}
			inUse[layer] = true
		}
	}
	return inUse, err
}
