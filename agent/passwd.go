package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"sync"
	"time"
)

// addToUserDatabase adds an app's own user to the user database. Most programs run without that, so a failure is only logged.
func (o *appOps) addToUserDatabase(user string) {
	id, ok := appUserID(user)
	if !ok || o.users == nil || !o.users.accounts {
		return
	}
	if err := addAccount(filepath.Base(string(o.dir)), id, o.dir.data()); err != nil {
		o.log.Warn("the app's user has no passwd entry, so programs that look it up (ssh, Node's os.userInfo) will fail: "+
			"make /etc writable and install useradd, or add the entry yourself", "uid", id, "error", err)
	}
}

const (
	accountPrefix  = "starling-"
	maxAccountName = 32 // bytes; useradd refuses longer names
	accountTimeout = 30 * time.Second
)

// accountTools serializes useradd and groupadd, which fail if another one holds the lock on /etc for long.
var accountTools sync.Mutex

// loginName returns the name that an app's user has in the user database, or would get there.
func loginName(app string, id int) string {
	number := strconv.Itoa(id)
	if u, err := user.LookupId(number); err == nil {
		return u.Username
	}
	name := accountPrefix + app
	_, userErr := user.Lookup(name)
	group, groupErr := user.LookupGroup(name)
	if len(name) > maxAccountName || userErr == nil || groupErr == nil && group.Gid != number {
		return accountPrefix + number
	}
	return name
}

// addAccount adds a passwd and a group entry for an app's user, unless they exist. The account cannot log in.
func addAccount(app string, id int, home string) error {
	accountTools.Lock()
	defer accountTools.Unlock()
	number, name := strconv.Itoa(id), loginName(app, id)
	if _, err := user.LookupId(number); err == nil {
		return nil
	}
	if _, err := user.LookupGroupId(number); err != nil {
		if err := runAccountTool("groupadd", "--system", "--gid", number, name); err != nil {
			return err
		}
	}
	// Without --no-log-init, lastlog would grow to a sparse file of hundreds of gigabytes for so high a number.
	return runAccountTool("useradd", "--system", "--no-log-init", "--uid", number, "--gid", number,
		"--no-create-home", "--home-dir", home, "--shell", "/usr/sbin/nologin", "--comment", "Starling app "+app, name)
}

func runAccountTool(tool string, args ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), accountTimeout)
	defer cancel()
	if _, err := exec.LookPath(tool); errors.Is(err, exec.ErrNotFound) {
		tool = "/usr/sbin/" + tool // often not in PATH
	}
	cmd := exec.CommandContext(ctx, tool, args...)
	cmd.WaitDelay = time.Second
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", tool, err, bytes.TrimSpace(out))
	}
	return nil
}
