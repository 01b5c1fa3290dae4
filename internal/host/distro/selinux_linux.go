package distro

import (
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Mislabelled returns the files to which SELinux denies systemd access, because they were moved from /tmp or a home directory.
func (s System) Mislabelled(files ...string) []string {
	if s.read("/sys/fs/selinux/enforce") != "1" {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(files), func(file string) bool {
		var label [256]byte
		n, err := unix.Getxattr(s.path(file), "security.selinux", label[:])
		return err != nil || !isPersonal(string(label[:n]))
	})
}

func isPersonal(label string) bool {
	return strings.Contains(label, "tmp_t:") || strings.Contains(label, "_home_t:")
}
