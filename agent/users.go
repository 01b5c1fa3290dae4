package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
)

// Apps get UIDs from a range that neither useradd, for users and their subordinate IDs, nor systemd allocates.
const (
	firstAppUser = 2_000_000_000
	maxAppUsers  = 1 << 16

	usersName = "users.json" // in the data directory
)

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
