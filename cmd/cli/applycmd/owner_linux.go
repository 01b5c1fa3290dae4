package applycmd

import (
	"os"
	"syscall"
)

// restoreOwner returns a file that root has replaced to its previous owner.
func restoreOwner(name string, previous os.FileInfo) error {
	if st, ok := previous.Sys().(*syscall.Stat_t); ok && os.Geteuid() == 0 {
		return os.Lchown(name, int(st.Uid), int(st.Gid))
	}
	return nil
}
