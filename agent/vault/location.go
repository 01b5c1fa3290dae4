package agent

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	runDir = "/run"
	// sharedMemoryDir is the last resort, because logind removes a user's files there when the user logs out (RemoveIPC).
	// It is also where agents of earlier releases keep secrets.
	sharedMemoryDir = "/dev/shm"
)

// vaultPlaces lists the directories in which this process may keep secrets, the best first.
func vaultPlaces() []string {
	var places []string
	if os.Geteuid() == 0 {
		places = append(places, runDir)
	}
	if dirs := filepath.SplitList(os.Getenv("RUNTIME_DIRECTORY")); len(dirs) > 0 && filepath.IsAbs(dirs[0]) {
		places = append(places, dirs[0])
	}
	places = slices.DeleteFunc(places, func(dir string) bool { return checkInMemory(dir) != nil || unix.Access(dir, unix.W_OK) != nil })
	return append(places, sharedMemoryDir)
}

func checkInMemory(dir string) error {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	if st.Type != unix.TMPFS_MAGIC && st.Type != unix.RAMFS_MAGIC {
		return fmt.Errorf("%s is on disk, where secrets must not be stored: mount a tmpfs there", dir)
	}
	return nil
}

// removeVaults removes an agent's secrets from every place.
func removeVaults(dataDir string) (err error) {
	for _, place := range vaultPlaces() {
		err = errors.Join(err, os.RemoveAll(vaultIn(place, dataDir)))
	}
	return err
}

// leaveSharedMemory moves the app's secrets out of /dev/shm if there is a better place. A link stays behind,
// because running releases have the old path in their environment. It can be repeated after an interruption.
func (v *vault) leaveSharedMemory() error {
	old := filepath.Join(vaultIn(sharedMemoryDir, v.owner), v.app)
	st, err := os.Lstat(old)
	if old == v.dir || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = makeVault(filepath.Dir(old), v.owner) // refuses a directory that another user has made
	}
	if err != nil {
		return err
	}
	link := filepath.Join(filepath.Dir(old), "."+v.app)
	if st.IsDir() {
		if err := v.copyFrom(old); err != nil {
			return err
		}
		if err := errors.Join(os.RemoveAll(link), os.Symlink(v.dir, link)); err != nil {
			return err
		}
		if err := unix.Renameat2(unix.AT_FDCWD, link, unix.AT_FDCWD, old, unix.RENAME_EXCHANGE); err != nil {
			return fmt.Errorf("replace %s with a link: %w", old, err)
		}
	}
	v.link = old
	return os.RemoveAll(link)
}

// copyFrom copies the folders of another directory. It reads values only from "all", which the app cannot change.
func (v *vault) copyFrom(dir string) error {
	folders, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, folder := range folders {
		if strings.HasPrefix(folder.Name(), unfinishedPrefix) {
			continue
		}
		from, set := filepath.Join(dir, folder.Name()), secretSet{values: map[string][]byte{}}
		entries, err := os.ReadDir(filepath.Join(from, "all"))
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // what is missing is fetched again
			return err
		}
		for _, e := range entries {
			if set.values[e.Name()], err = os.ReadFile(filepath.Join(from, "all", e.Name())); err != nil {
				return err
			}
			if _, err := os.Lstat(filepath.Join(from, "files", e.Name())); err == nil {
				set.files = append(set.files, e.Name())
			}
		}
		if st, err := os.Lstat(filepath.Join(from, "files")); err == nil && int(ownerOf(st)) != os.Geteuid() {
			set.reader = &syscall.Credential{Uid: ownerOf(st), Gid: st.Sys().(*syscall.Stat_t).Gid}
		}
		if err := v.store(filepath.Join(v.dir, folder.Name()), set); err != nil {
			return err
		}
	}
	return nil
}

// restoreLink puts back the link of leaveSharedMemory if it is missing.
func (v *vault) restoreLink() error {
	if v.link == "" || exists(v.link) {
		return nil
	}
	if err := makeVault(filepath.Dir(v.link), v.owner); err != nil {
		return err
	}
	return os.Symlink(v.dir, v.link)
}
