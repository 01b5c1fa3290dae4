//go:build linux

package cli

import (
	"fmt"
	"os"
	"syscall"
)

// becomeOwner switches from root to the owner of a data directory, so that the server can read the files written there.
func becomeOwner(dir string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	var st syscall.Stat_t
	if err := syscall.Stat(dir, &st); err != nil {
		return fmt.Errorf("data_dir: %s: %w", dir, err)
	}
	if st.Uid == 0 {
		return nil
	}
	err := syscall.Setgid(int(st.Gid))
	if err == nil {
		err = syscall.Setuid(int(st.Uid))
	}
	if err != nil {
		return fmt.Errorf("switch to user %d, who owns %s: %w: run the command as that user", st.Uid, dir, err)
	}
	return nil
}

// restoreOwner returns a file that root has replaced to its previous owner.
func restoreOwner(name string, previous os.FileInfo) error {
	if st, ok := previous.Sys().(*syscall.Stat_t); ok && os.Geteuid() == 0 {
		return os.Lchown(name, int(st.Uid), int(st.Gid))
	}
	return nil
}
