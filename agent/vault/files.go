package vault

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

const (
	unfinishedPrefix = "new-" // of files and folders that are being written
	// RestoreInterval is how often the agent looks for missing secret files.
	RestoreInterval = 5 * time.Second
)

// secretSet is the content of one folder of a vault: "all" has every value, for the agent, and "files" those that the app reads as files.
type secretSet struct {
	values map[string][]byte
	files  []string
	reader *syscall.Credential // owns files; nil: the agent's user
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// missingIn lists the entries that a folder lacks, directories before their files.
func (s secretSet) missingIn(folder string) []string {
	entries := []string{"all", "files"}
	for _, name := range slices.Sorted(maps.Keys(s.values)) {
		entries = append(entries, "all/"+name)
	}
	for _, name := range s.files {
		entries = append(entries, "files/"+name)
	}
	return slices.DeleteFunc(entries, func(entry string) bool { return exists(filepath.Join(folder, entry)) })
}

// fill adds what a folder lacks. Each entry is prepared where the app cannot write, and then renamed.
func (s secretSet) fill(folder string) error {
	tmp := filepath.Join(folder, unfinishedPrefix+"entry")
	for _, entry := range s.missingIn(folder) {
		if err := os.RemoveAll(tmp); err != nil {
			return err
		}
		var err error
		dir, name := filepath.Split(entry)
		if dir == "" {
			err = os.Mkdir(tmp, 0o700)
		} else {
			err = os.WriteFile(tmp, s.values[name], 0o400)
		}
		if err == nil && s.reader != nil && (entry == "files" || dir == "files/") {
			err = os.Chown(tmp, int(s.reader.Uid), int(s.reader.Gid))
		}
		if err == nil {
			err = os.Rename(tmp, filepath.Join(folder, entry))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// store writes what a folder lacks. A new folder appears only when it is complete.
func (v *Vault) store(folder string, set secretSet) error {
	if len(set.missingIn(folder)) == 0 {
		return nil
	}
	if err := makeRoot(filepath.Dir(v.dir), v.conf.DataDir); err != nil {
		return err
	}
	if err := makeSearchable(v.dir); err != nil {
		return err
	}
	if exists(folder) {
		return set.fill(folder)
	}
	tmp, err := os.MkdirTemp(v.dir, unfinishedPrefix)
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp) // still there only after an error
	if err := errors.Join(set.fill(tmp), os.Chmod(tmp, searchOnlyMode)); err != nil {
		return err
	}
	return os.Rename(tmp, folder)
}

// hold stores a folder and remembers its content for Restore.
func (v *Vault) hold(folder string, set secretSet) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if err := v.store(folder, set); err != nil {
		return err
	}
	if v.held == nil {
		v.held = map[string]secretSet{}
	}
	v.held[folder] = set
	return nil
}

// Restore writes missing files again. It needs no server.
func (v *Vault) Restore() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.held) == 0 {
		return nil
	}
	err := v.restoreLink()
	for folder, set := range v.held {
		if missing := set.missingIn(folder); len(missing) > 0 {
			failure := v.store(folder, set)
			if err = errors.Join(err, failure); failure == nil {
				v.conf.Log.Warn("restored missing secret files", "folder", folder, "entries", missing)
			}
		}
	}
	if err != nil {
		return fmt.Errorf("restore secret files: %w", err)
	}
	return nil
}

// RestoreOrLog is Restore for periodic calls from one goroutine. It logs only the first of consecutive failures.
func (v *Vault) RestoreOrLog() {
	err := v.Restore()
	if err != nil && !v.restoreFails {
		v.conf.Log.Error("secret files are missing; retrying", "error", err)
	}
	v.restoreFails = err != nil
}
