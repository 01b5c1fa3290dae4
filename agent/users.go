package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Apps get UIDs from a range that neither useradd, for users and their subordinate IDs, nor systemd allocates.
const (
	firstAppUser = 2_000_000_000
	maxAppUsers  = 1 << 16

	usersName = "users.json" // in the data directory
)

func isAppUser(uid int) bool { return uid >= firstAppUser && uid < firstAppUser+maxAppUsers }

// userBook records the UID of each app. An entry outlives its app, because the app's files may too.
type userBook struct {
	path     string
	log      *slog.Logger
	accounts bool // see Config.UserAccounts

	mu   sync.Mutex
	apps map[string]int
}

func (b *userBook) open(dir string) error {
	b.path = filepath.Join(dir, usersName)
	saved, err := readWithCopy[int](b.path, b.log)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the apps' users from %s: %w", b.path, err)
	}
	b.apps = saved
	return nil
}

// find returns an app's UID, if it has one.
func (b *userBook) find(app string) (id int, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	id, ok = b.apps[app]
	return id, ok
}

// of returns an app's UID, and allocates one if needed. It is derived from the app's name, so it usually stays the same
// even if it cannot be saved.
func (b *userBook) of(app string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if id, ok := b.apps[app]; ok {
		return id
	}
	taken := slices.Collect(maps.Values(b.apps))
	h := fnv.New32a()
	fmt.Fprint(h, app)
	id := firstAppUser + int(h.Sum32()%maxAppUsers)
	for len(taken) < maxAppUsers && slices.Contains(taken, id) {
		id = firstAppUser + (id-firstAppUser+1)%maxAppUsers
	}
	b.apps[app] = id
	text, err := json.Marshal(b.apps)
	if err == nil {
		err = writeWithCopy(b.path, text)
	}
	if err != nil {
		b.log.Error("cannot save an app's user", "app", app, "user", id, "error", err)
	}
	return id
}

// userOf returns the user that a release's processes run as. Releases with only hooks or a systemd unit default to the
// agent's user, because they usually change the machine.
func (o *appOps) userOf(g *starling.Goal) string {
	if o.users == nil || !appstate.GetsOwnUser(&g.Deploy) || o.agentUser.Include(g) {
		return g.Deploy.User
	}
	return proc.NumberedUser + strconv.Itoa(o.users.of(filepath.Base(string(o.dir))))
}

// loginOf returns the name of a user that userOf has chosen, for $USER.
func (o *appOps) loginOf(user string) string {
	if id, ok := appUserID(user); ok {
		return loginName(filepath.Base(string(o.dir)), id)
	}
	if user == "" {
		return proc.UserName(os.Geteuid())
	}
	return user
}

// appUserID returns the UID of a user that the machine has allocated for an app.
func appUserID(user string) (id int, ok bool) {
	number, ok := strings.CutPrefix(user, proc.NumberedUser)
	id, err := strconv.Atoi(number)
	return id, ok && err == nil
}

func isAgentUser(name string) bool {
	who, err := proc.LookUpUser(name)
	return err == nil && who == nil
}

// grantAccess gives a release's user access to its files.
func (o *appOps) grantAccess(goal *starling.Goal) error {
	name := o.userOf(goal)
	who, err := proc.LookUpUser(name)
	if err != nil || who == nil {
		return err
	}
	for dir := o.dir.tree(goal.Artifact); within(o.root, dir); dir = filepath.Dir(dir) {
		if err := makeSearchable(dir); err != nil && !errors.Is(err, fs.ErrNotExist) { // a missing release is repaired later
			return fmt.Errorf("give user %s access to the app's directory: %w", name, err)
		}
	}
	if err := proc.CheckAccess(who, string(o.dir)); err != nil {
		return err
	}
	o.addToUserDatabase(name)
	return nil
}

func within(dir, path string) bool { return path == dir || strings.HasPrefix(path, dir+"/") }

// makeSearchable lets other users traverse a directory, but not list it (chmod o+x).
func makeSearchable(dir string) error {
	st, err := os.Stat(dir)
	if err != nil || st.Mode()&0o001 != 0 {
		return err
	}
	return os.Chmod(dir, st.Mode()|0o001)
}

func ownerOf(st fs.FileInfo) uint32 { return st.Sys().(*syscall.Stat_t).Uid }
