package agent

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// userOf returns whom the processes of a spec's release run as. What only hooks start, or a unit, has the agent's user unless the spec
// names another: it mostly changes the machine.
func (o *operator) userOf(d *starling.DeploySpec) string {
	if d.User != "" || o.users == nil || !d.Supervised() || d.Container != nil {
		return d.User
	}
	return proc.NumberedUser + strconv.Itoa(o.users.of(filepath.Base(string(o.dir))))
}

// loginOf returns the name of a user that userOf has chosen, for $USER.
func (o *operator) loginOf(user string) string {
	if id, ok := appUserID(user); ok {
		return loginName(filepath.Base(string(o.dir)), id)
	}
	if user == "" {
		return proc.UserName(os.Geteuid())
	}
	return user
}

// appUserID returns the number of a user if it is an app's own.
func appUserID(user string) (id int, ok bool) {
	number, ok := strings.CutPrefix(user, proc.NumberedUser)
	id, err := strconv.Atoi(number)
	return id, ok && err == nil
}

// register adds an app's own user to the user database. Most programs run without that, so a failure is only logged.
func (o *operator) register(user string) {
	id, ok := appUserID(user)
	if !ok || o.users == nil || !o.users.accounts {
		return
	}
	if err := addAccount(filepath.Base(string(o.dir)), id, o.dir.data()); err != nil {
		o.log.Warn("the app's user has no passwd entry, so programs that look it up (ssh, Node's os.userInfo) will fail: "+
			"make /etc writable and install useradd, or add the entry yourself", "uid", id, "error", err)
	}
}

// ranAs returns the number of the user that a release runs as; -1: none does.
func (o *operator) ranAs(was standing) int {
	if was.svc == nil {
		return -1
	}
	if c := o.containerOf(was.goal); c != nil {
		return c.HostUID()
	}
	return was.svc.UID()
}

// succession is between two releases that may run as different users.
type succession struct {
	to     string
	before int  // the number of the user that the release before runs as; -1: none does
	change bool // to is another
}

// makeRoom sees to it that a goal's release can run on this machine: as its user, with a folder for data, and within limits.
func (o *operator) makeRoom(goal *starling.Goal, was standing) (succession, error) {
	s := succession{to: o.dataOwnerOf(goal), before: o.ranAs(was)}
	who, err := proc.LookUpUser(s.to)
	if err != nil {
		return s, err
	}
	uid := os.Geteuid()
	if who != nil {
		uid = int(who.Uid)
	}
	s.change = s.before != uid
	for _, p := range goal.Deploy.Parts() {
		if err := proc.CheckLimits(p.Deploy.LimitsOrNone(), string(o.dir), o.scopes); err != nil {
			return s, driver.OfPart(p.Name(), err)
		}
	}
	if err := o.dir.makeData(); err != nil {
		return s, err
	}
	if err := o.admit(o.userOf(&goal.Deploy)); err != nil {
		return s, err
	}
	if s.change && s.before != -1 && s.before != os.Geteuid() {
		return s, nil // the release before needs its data while it runs
	}
	return s, o.own(s.to, s.change)
}

// admit sees to it that a release's user can run what is in the app's directory.
func (o *operator) admit(name string) error {
	who, err := proc.LookUpUser(name)
	if err != nil || who == nil {
		return err
	}
	o.register(name)
	for dir := string(o.dir); within(o.root, dir); dir = filepath.Dir(dir) {
		if err := letThrough(dir); err != nil {
			return fmt.Errorf("give user %s access to the app's directory: %w", name, err)
		}
	}
	if err := proc.InThreadOf(who, func() error { return unix.Access(string(o.dir)+"/.", unix.F_OK) }); err != nil {
		return fmt.Errorf("user %s cannot access %s, which holds the app's releases: make its parent directories searchable (chmod o+x): %w", name, o.dir, err)
	}
	return nil
}

// end gives the data folder to the next release once the one before has ended.
func (o *operator) end(s succession) error {
	if !s.change {
		return nil
	}
	return o.own(s.to, true)
}

// own makes the data folder a user's, and with all whatever is new in it.
func (o *operator) own(name string, all bool) error {
	who, err := proc.LookUpUser(name)
	if err != nil || who == nil || o.dir.managesOwners(who.Uid) {
		return err // the agent's may do all
	}
	return o.dir.give(who, all)
}

// hasData reports whether an app has anything in its data folder.
func (d appDir) hasData() bool {
	entries, err := os.ReadDir(d.data())
	return err != nil || len(entries) > 0
}

func within(dir, path string) bool { return path == dir || strings.HasPrefix(path, dir+"/") }

// letThrough lets others than its owner go through a folder, which does not let them see what is in it.
func letThrough(dir string) error {
	st, err := os.Stat(dir)
	if err != nil || st.Mode()&0o001 != 0 {
		return err
	}
	return os.Chmod(dir, st.Mode()|0o001)
}

// give makes the data folder with what is in it a user's; without all nothing is done where the folder itself is. What belongs to
// others than the agent and the folder's owner so far, somebody has given them, and a file with more names may be anybody's.
func (d appDir) give(who *syscall.Credential, all bool) error {
	root, err := os.OpenRoot(d.data())
	if err != nil {
		return fmt.Errorf("change the owner of the data directory: %w", err)
	}
	defer root.Close()
	top, err := root.Stat(".")
	if err != nil {
		return fmt.Errorf("change the owner of the data directory: %w", err)
	}
	before := ownerOf(top)
	if before == who.Uid && !all {
		return nil
	}
	err = fs.WalkDir(root.FS(), ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || path == "." {
			return err
		}
		st, err := root.Lstat(path)
		if err != nil {
			return err
		}
		owner := ownerOf(st)
		if owner != before && int(owner) != os.Geteuid() || !st.IsDir() && st.Sys().(*syscall.Stat_t).Nlink > 1 {
			return nil
		}
		return root.Lchown(path, int(who.Uid), int(who.Gid))
	})
	if err == nil { // last: it says that all is done
		err = root.Lchown(".", int(who.Uid), int(who.Gid))
	}
	if err != nil {
		return fmt.Errorf("change the owner of the data directory: %w", err)
	}
	return nil
}

func ownerOf(st fs.FileInfo) uint32 { return st.Sys().(*syscall.Stat_t).Uid }
