// Package userns creates user namespaces with a range of IDs, and measures and removes the files that belong to those IDs.
//
// An ordinary user becomes root in the namespace, and its subordinate IDs (subuid(5)) follow. The host's root is never
// mapped, because the kernel trusts that ID even without capabilities.
package userns

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	minIDs = 65536
	// The range of a root without subordinate IDs follows that of containers on machines.
	rootFirst, rootCount = 1_970_000_000, 1 << 26
)

// Range is a range of the host's IDs.
type Range struct{ First, Count int }

// IDs are the subordinate IDs of this process's user.
type IDs struct{ Users, Groups Range }

// Find returns the IDs, or an error that says how to get them.
func Find() (ids IDs, err error) {
	if ids.Users, err = rangeIn("/etc/subuid"); err != nil {
		return ids, err
	}
	ids.Groups, err = rangeIn("/etc/subgid")
	return ids, err
}

func rangeIn(file string) (Range, error) {
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Range{}, err
	}
	uid := strconv.Itoa(os.Geteuid())
	name := uid
	if u, err := user.LookupId(uid); err == nil {
		name = u.Username
	}
	free := 100_000
	for line := range strings.Lines(string(text)) {
		var r Range
		owner, numbers, _ := strings.Cut(line, ":")
		if _, err := fmt.Sscanf(numbers, "%d:%d", &r.First, &r.Count); err != nil {
			continue // a comment
		}
		if (owner == name || owner == uid) && r.First > 0 && r.Count >= minIDs {
			return r, nil
		}
		free = max(free, r.First+r.Count)
	}
	if os.Geteuid() == 0 {
		return Range{rootFirst, rootCount}, nil
	}
	return Range{}, fmt.Errorf("user %[1]s has no subordinate IDs: run usermod --add-subuids %[2]d-%[3]d --add-subgids %[2]d-%[3]d %[1]s", name, free, free+minIDs-1)
}

// Namespace is a user namespace, kept alive by a process that waits for the end of its input.
type Namespace struct {
	// Enter is the start of a command line that runs a program as the namespace's root.
	Enter []string

	holder *exec.Cmd
	input  io.Closer
}

// Open creates a namespace. The caller closes it.
func (ids IDs) Open(ctx context.Context) (*Namespace, error) {
	nsenter, err := exec.LookPath("nsenter")
	if err != nil {
		return nil, errors.New("nsenter is missing: install util-linux")
	}
	ns := &Namespace{holder: exec.CommandContext(context.WithoutCancel(ctx), "cat")}
	ns.holder.Env, ns.holder.Dir = []string{}, "/"
	ns.holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER, Setsid: true}
	if ns.input, err = ns.holder.StdinPipe(); err != nil {
		return nil, err
	}
	if err := ns.holder.Start(); err != nil {
		return nil, fmt.Errorf("create a user namespace: %w", err)
	}
	pid := strconv.Itoa(ns.holder.Process.Pid)
	if err = ids.Users.mapInto(ctx, pid, "uid", os.Geteuid()); err == nil {
		err = ids.Groups.mapInto(ctx, pid, "gid", os.Getegid())
	}
	if err != nil {
		return nil, errors.Join(err, ns.Close())
	}
	ns.Enter = []string{nsenter, "--user", "--target", pid, "--"}
	return ns, nil
}

func (r Range) mapInto(ctx context.Context, pid, kind string, own int) error {
	if os.Geteuid() == 0 {
		return os.WriteFile("/proc/"+pid+"/"+kind+"_map", fmt.Appendf(nil, "0 %d %d", r.First, r.Count), 0)
	}
	program := "new" + kind + "map"
	said, err := exec.CommandContext(ctx, program, pid, "0", strconv.Itoa(own), "1", "1", strconv.Itoa(r.First), strconv.Itoa(r.Count)).CombinedOutput()
	if err == nil {
		return nil
	}
	if errors.Is(err, exec.ErrNotFound) {
		return fmt.Errorf("%s is missing: install uidmap", program)
	}
	if set, prctlErr := unix.PrctlRetInt(unix.PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0); prctlErr == nil && set == 1 {
		return fmt.Errorf("%s cannot use its privileges: set NoNewPrivileges=no with systemctl edit starling, and restart the worker", program)
	}
	return fmt.Errorf("%s: %w: %.300s", program, err, bytes.TrimSpace(said))
}

// Close releases the namespace. Programs that have entered it continue.
func (ns *Namespace) Close() error { return errors.Join(ns.input.Close(), ns.holder.Wait()) }
