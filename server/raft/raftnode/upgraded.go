package raftnode

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/starlingdeploy/starling/internal/host/fsutil"
)

// upgradedFile is an empty marker file. It exists if the directory was upgraded directly from 0.2.0 or earlier.
const upgradedFile = "upgraded-from-level-4"

// UpgradedFromLevel4 reports whether the server in dir was upgraded directly from 0.2.0 or earlier.
// Call it before Open, which creates a file that those releases lacked.
func UpgradedFromLevel4(dir string) (bool, error) {
	exists := map[string]bool{}
	for _, name := range []string{upgradedFile, appliedFile, boltFile} {
		_, err := os.Stat(filepath.Join(dir, name))
		if exists[name] = err == nil; err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
	}
	if exists[upgradedFile] || exists[appliedFile] || !exists[boltFile] {
		return exists[upgradedFile], nil
	}
	if err := os.WriteFile(filepath.Join(dir, upgradedFile), nil, 0o600); err != nil {
		return false, err
	}
	return true, fsutil.SyncDir(dir)
}
