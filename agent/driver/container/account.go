package container

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"syscall"

	securejoin "github.com/cyphar/filepath-securejoin"
	"github.com/moby/sys/user"
	"github.com/opencontainers/runtime-spec/specs-go"
)

const maxAccountFileBytes = 4 << 20

// account is a user of an image.
type account struct {
	specs.User
	home string
}

// lookUpAccount resolves NAME, UID, NAME:GROUP or UID:GID in the image's own files. layers start with the topmost.
func (s *Store) lookUpAccount(layers []string, name string) (account, error) {
	passwd, err := s.readInLayers(layers, "/etc/passwd")
	if err != nil {
		return account{}, err
	}
	group, err := s.readInLayers(layers, "/etc/group")
	if err != nil {
		return account{}, err
	}
	u, err := user.GetExecUser(name, &user.ExecUser{Home: "/"}, bytes.NewReader(passwd), bytes.NewReader(group))
	if err != nil {
		return account{}, fmt.Errorf("image user %.80q: %w", name, err)
	}
	a := account{UID: uint32(u.Uid), GID: uint32(u.Gid), home: u.Home}
	for _, id := range append([]int{u.Gid}, u.Sgids...) {
		if min(id, u.Uid) < 0 || max(id, u.Uid) >= IDs.Count {
			return account{}, fmt.Errorf("image user %.80q must have an ID below %d", name, IDs.Count)
		}
		a.AdditionalGids = append(a.AdditionalGids, uint32(id))
	}
	return a, nil
}

// readInLayers returns a file as a container sees it, or nothing if the image has none.
func (s *Store) readInLayers(layers []string, name string) ([]byte, error) {
	merged, err := stackOf(s.Dir, layers)
	if err != nil {
		return nil, err
	}
	name, err = securejoin.SecureJoinVFS("/", name, merged)
	if errors.Is(err, syscall.ELOOP) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	layer, info := merged.find(name)
	if info == nil || !info.Mode().IsRegular() || info.Size() > maxAccountFileBytes {
		return nil, nil
	}
	f, err := openInLayer(s.Dir, layer, name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}
