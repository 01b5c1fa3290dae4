package operatorenv

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestSaveKeepsWhoMayReadTheFile(t *testing.T) {
	dir := t.TempDir()
	ca, link, target := filepath.Join(dir, "ca.pem"), filepath.Join(dir, Name), filepath.Join(t.TempDir(), "shared.env")
	owner, group := os.Getuid(), os.Getgid()
	if owner == 0 {
		owner, group = 1234, 4321
	}
	if err := errors.Join(os.WriteFile(target, Text(first, ca, "secret"), 0o600), os.Chown(target, owner, group),
		os.Chmod(target, 0o660), os.Symlink(target, link)); err != nil {
		t.Fatal(err)
	}
	hasAttribute := unix.Setxattr(target, "user.team", []byte("ops"), 0) == nil // not every file system has them
	if err := Find(first, ca, "secret").Save([]string{first, second}, nil); err != nil {
		t.Fatal(err)
	}
	if got := Find(first, ca, "secret").Servers(); got != first+","+second {
		t.Errorf("the servers are %q", got)
	}
	if _, err := os.Readlink(link); err != nil {
		t.Errorf("the symlink was replaced: %v", err)
	}
	var st unix.Stat_t
	if err := unix.Stat(link, &st); err != nil || int(st.Uid) != owner || int(st.Gid) != group || st.Mode&0o777 != 0o660 {
		t.Errorf("owner %d:%d, mode %o: %v", st.Uid, st.Gid, st.Mode, err)
	}
	if n, err := unix.Getxattr(link, "user.team", nil); hasAttribute && n != len("ops") {
		t.Errorf("the extended attribute is lost: %v", err)
	}
}
