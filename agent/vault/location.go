package vault

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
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

// locations lists the directories in which this process may keep secrets, the best first.
func locations() []string {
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

// rootOf returns the directory that holds all vaults of the agent with that data directory.
func rootOf(dataDir string) string { return rootIn(locations()[0], dataDir) }

func rootIn(place, dataDir string) string {
	of := sha256.Sum256([]byte(dataDir))
	return filepath.Join(place, fmt.Sprintf("starling-%d-%s", os.Getuid(), hex.EncodeToString(of[:6])))
}

// RemoveAbandoned removes the secrets of agents whose data directories are gone. They would otherwise stay until a reboot.
func RemoveAbandoned(log *slog.Logger) {
	var owners []string
	var err error
	for _, place := range locations() {
		found, globErr := filepath.Glob(filepath.Join(place, fmt.Sprintf("starling-%d-*", os.Getuid()), ownerLink))
		owners, err = append(owners, found...), errors.Join(err, globErr)
	}
	for _, owner := range owners {
		if _, statErr := os.Stat(owner); errors.Is(statErr, fs.ErrNotExist) {
			err = errors.Join(err, os.RemoveAll(filepath.Dir(owner)))
		}
	}
	if err != nil {
		log.Warn("cannot remove a former agent's secrets from memory", "error", err)
	}
}

// makeRoot creates an agent's root directory. It fails if that would be on disk, or if another user owns it or can write to it.
func makeRoot(dir, owner string) error {
	if err := checkInMemory(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := makeSearchable(dir); err != nil {
		return err
	}
	var is unix.Stat_t
	if err := unix.Lstat(dir, &is); err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	if is.Mode&unix.S_IFMT != unix.S_IFDIR || int(is.Uid) != os.Getuid() || is.Mode&0o022 != 0 {
		return fmt.Errorf("%s is not a directory owned and writable only by this user: remove it", dir)
	}
	if err := os.Symlink(owner, filepath.Join(dir, ownerLink)); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// makeSearchable creates a directory with searchOnlyMode, regardless of the umask. An existing one is left unchanged.
func makeSearchable(dir string) error {
	if err := os.Mkdir(dir, 0o700); errors.Is(err, fs.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	return os.Chmod(dir, searchOnlyMode)
}

// RemoveAll removes the secrets of all apps of an agent, from every location.
func RemoveAll(dataDir string) (err error) {
	for _, place := range locations() {
		err = errors.Join(err, os.RemoveAll(rootIn(place, dataDir)))
	}
	return err
}

// leaveSharedMemory moves the app's secrets out of /dev/shm if there is a better place. A link stays behind,
// because running releases have the old path in their environment. It can be repeated after an interruption.
func (v *Vault) leaveSharedMemory() error {
	old := filepath.Join(rootIn(sharedMemoryDir, v.conf.DataDir), v.conf.App)
	st, err := os.Lstat(old)
	if old == v.dir || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = makeRoot(filepath.Dir(old), v.conf.DataDir) // refuses a directory that another user has made
	}
	if err != nil {
		return err
	}
	link := filepath.Join(filepath.Dir(old), "."+v.conf.App)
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
func (v *Vault) copyFrom(dir string) error {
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
		if st, err := os.Lstat(filepath.Join(from, "files")); err == nil {
			if owner := st.Sys().(*syscall.Stat_t); int(owner.Uid) != os.Geteuid() {
				set.reader = &syscall.Credential{Uid: owner.Uid, Gid: owner.Gid}
			}
		}
		if err := v.store(filepath.Join(v.dir, folder.Name()), set); err != nil {
			return err
		}
	}
	return nil
}

// restoreLink puts back the link of leaveSharedMemory if it is missing.
func (v *Vault) restoreLink() error {
	if v.link == "" || exists(v.link) {
		return nil
	}
	if err := makeRoot(filepath.Dir(v.link), v.conf.DataDir); err != nil {
		return err
	}
	return os.Symlink(v.dir, v.link)
}
