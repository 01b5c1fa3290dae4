package container

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/moby/sys/user"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/starlingdeploy/starling/artifact/oci"
)

const (
	maxAccountFileBytes = 4 << 20
	maxSymlinks         = 8
)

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
	a := account{User: specs.User{UID: uint32(u.Uid), GID: uint32(u.Gid)}, home: u.Home}
	for _, id := range append([]int{u.Gid}, u.Sgids...) {
		if min(id, u.Uid) < 0 || max(id, u.Uid) >= IDs.Count {
			return account{}, fmt.Errorf("image user %.80q must have an ID below %d", name, IDs.Count)
		}
		a.AdditionalGids = append(a.AdditionalGids, uint32(id))
	}
	return a, nil
}

// readInLayers returns the topmost version of a file, or nothing if the image has none.
func (s *Store) readInLayers(layers []string, name string) ([]byte, error) {
	for i, links := 0, 0; i < len(layers); i++ {
		content, target, err := s.readInLayer(layers[i], name)
		switch {
		case errors.Is(err, errAbsent):
		case target == "" || links == maxSymlinks:
			return content, err
		case path.IsAbs(target):
			name, i, links = path.Clean(target), -1, links+1
		default:
			name, i, links = path.Join(path.Dir(name), target), -1, links+1
		}
	}
	return nil, nil
}

var errAbsent = errors.New("not in this layer")

// readInLayer returns a file's content or a symlink's target. A whiteout has neither.
func (s *Store) readInLayer(layer, name string) (content []byte, target string, err error) {
	dir, _ := layerRoot(s.Dir, layer)
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, "", fmt.Errorf("the image is not unpacked: %w", err)
	}
	defer func() { _ = root.Close() }() // only read
	name = strings.TrimPrefix(name, "/")
	info, err := root.Lstat(name)
	switch {
	case errors.Is(err, syscall.ENOTDIR): // the directory is deleted
		return nil, "", nil
	case err != nil:
		return nil, "", errAbsent
	case info.Mode().Type() == fs.ModeSymlink:
		target, err = root.Readlink(name)
	case info.Mode().IsRegular() && info.Size() <= maxAccountFileBytes:
		content, err = oci.ReadFile(root, name, filepath.Join(s.Dir, filesDir))
	}
	return content, target, err
}
