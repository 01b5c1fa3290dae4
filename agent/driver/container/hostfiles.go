package container

import (
	"errors"
	"io/fs"
	"os"
)

// hostFiles gives the container its files for name resolution.
func (m *mounter) hostFiles(_ *order) {
	for _, name := range []string{"hosts", "resolv.conf"} {
		m.copyFile("/etc/"+name, name)
	}
}

// copyFile mounts a copy of a host file, if it exists, at the same path in the container.
func (m *mounter) copyFile(source, name string) {
	if _, err := os.Stat(source); !errors.Is(err, fs.ErrNotExist) {
		m.copy(source, name)
		m.binds = append(m.binds, bind{name, source})
	}
}
