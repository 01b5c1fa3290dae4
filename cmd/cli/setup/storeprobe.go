package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"syscall"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	directoryCheckWithin = 10 * time.Second
	noBackup             = "the region has no backup until this is corrected"
	nobodyID             = 65534
)

// storeToTry reports whether the command would install an object store. A repeated command installs nothing, and must
// start the agents even while the store is down.
func (h *Host) storeToTry() (bool, error) {
	if h.StoreProbe == nil {
		return false, nil
	}
	if err := h.checkSettings(); err != nil {
		return false, err
	}
	r, err := h.readRecord()
	return err == nil && (r == nil || !r.isMember()), err
}

// ListStore fails with advice if a restore cannot list a cluster's backups.
func (h *Host) ListStore(ctx context.Context, cluster string) error {
	if err := h.StoreProbe.Config.CheckCredentials(); err != nil {
		return err
	}
	return h.storeError(h.StoreProbe.List(ctx, cluster+"/"))
}

// tryStore warns if a region's servers could not use the store. That is no error: a script may create the store or grant
// access afterwards, and a read-only store must not prevent a recovery. It changes nothing on the host.
func (h *Host) tryStore(ctx context.Context, cluster, region string, readOnly bool) error {
	if try, err := h.storeToTry(); !try {
		return err
	}
	err := h.probeStore(ctx, cluster, region, readOnly)
	if err == nil || ctx.Err() != nil {
		return err
	}
	if advised, ok := errors.AsType[*starling.Advised](err); ok {
		return h.warn(fmt.Sprintf("%s: %v\nhint: %s", noBackup, err, advised.Hint))
	}
	return h.warn(noBackup + ": " + err.Error())
}

func (h *Host) probeStore(ctx context.Context, cluster, region string, readOnly bool) error {
	c, prefix := h.StoreProbe.Config, cluster+"/"+region+"/"
	if c.UsesEnvironment() {
		const need = "object_store has no credentials_file, so each server and cache needs the AWS_ variables in its service's environment"
		if c.CheckCredentials() != nil {
			return h.warn("the object store was not tried, because this command has no access key: " + need)
		}
		if err := h.warn(need); err != nil {
			return err
		}
	}
	switch {
	case readOnly:
		return h.storeError(h.StoreProbe.List(ctx, prefix))
	case c.Directory() == "":
		return h.storeError(h.StoreProbe.All(ctx, prefix))
	}
	return h.storeError(h.tryDirectory(ctx, prefix))
}

func (h *Host) tryDirectory(ctx context.Context, prefix string) error {
	err := h.StoreProbe.All(ctx, prefix)
	rootSquashed := errors.Is(err, fs.ErrPermission) && os.Geteuid() == 0 // NFS may refuse root, yet admit the agents' user
	switch {
	case err != nil && !rootSquashed:
		return err
	case !h.NoStart:
		dir := h.StoreProbe.Config.Directory()
		if err := checkWritableBy(ctx, serviceUser, dir); err != nil { // this command may be about to create the user
			return h.warn(fmt.Sprintf("%v; afterwards, run `chown -R %s: %s`", err, serviceUser, dir))
		}
	case rootSquashed:
		return h.warn("the object store refuses root, so check that the agents' user can write to it: " + err.Error())
	}
	return nil
}

func (h *Host) tryStoreForRestore(ctx context.Context, r Restore) error {
	if try, err := h.storeToTry(); !try {
		return err
	}
	info, err := r.Backup.Summary()
	if err != nil {
		return err
	}
	return h.tryStore(ctx, r.CA.Cluster(), info.Region, r.DryRun)
}

func (h *Host) storeError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("cannot use the object store %s: %w", h.StoreProbe.Config.URL, err)
}

func (h *Host) warn(text string) error {
	_, err := fmt.Fprintln(h.Warnings, "warning:", text)
	return err
}

// checkWritableBy tests a directory in a process of the user, so that parent directories, ACLs and NFS all count.
func checkWritableBy(ctx context.Context, name, dir string) error {
	as, err := credentialOf(name)
	if _, unknown := errors.AsType[user.UnknownUserError](err); unknown {
		as = &syscall.Credential{Uid: nobodyID, Gid: nobodyID}
	} else if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, directoryCheckWithin)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", `test -r "$0" && test -w "$0" && test -x "$0"`, dir)
	cmd.Env, cmd.SysProcAttr = []string{}, &syscall.SysProcAttr{Credential: as}
	err = cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		return fmt.Errorf("the agents' user %s cannot read and write %s", name, dir)
	}
	return err
}

func credentialOf(name string) (*syscall.Credential, error) {
	u, err := user.Lookup(name)
	if err != nil {
		return nil, err
	}
	groups, err := u.GroupIds()
	if err != nil {
		return nil, err
	}
	var ids []uint32
	for _, text := range append([]string{u.Uid, u.Gid}, groups...) {
		id, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return nil, err
		}
		ids = append(ids, uint32(id))
	}
	return &syscall.Credential{Uid: ids[0], Gid: ids[1], Groups: ids[2:]}, nil
}
