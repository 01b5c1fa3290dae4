package static

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/starlingdeploy/starling/internal/webfiles"
)

// relative cleans a slash-separated path, and makes it relative to the site. The site itself is "".
func relative(name string) string { return path.Clean("/" + name)[1:] }

func isWithin(dir, name string) bool { return strings.HasPrefix(name, dir+"/") }

func (s *Site) isPublic(name string) bool { return webfiles.IsPublic(name, s.conf.Hidden) }

// openRoot opens a directory by its absolute path without symbolic links, which resolve relies on.
func openRoot(dir string) (*os.Root, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	if dir, err = filepath.EvalSymlinks(dir); err != nil {
		return nil, err
	}
	return os.OpenRoot(dir)
}

// resolve follows symbolic links, and reports whether they lead to a public regular file of the site. os.Root alone
// would follow a link to a private file inside the directory.
func (s *Site) resolve(name string) (target string, ok bool) {
	local, err := filepath.Localize(name)
	if err != nil {
		return "", false
	}
	if target, err = filepath.EvalSymlinks(filepath.Join(s.root.Name(), local)); err != nil {
		return "", false
	}
	if target, err = filepath.Rel(s.root.Name(), target); err != nil || !s.isPublic(filepath.ToSlash(target)) {
		return "", false
	}
	info, err := s.root.Lstat(target)
	return target, err == nil && info.Mode().IsRegular()
}

// open returns fs.ErrNotExist for anything that resolve rejects.
func (s *Site) open(name string) (*os.File, fs.FileInfo, error) {
	target, ok := s.resolve(name)
	if !ok {
		return nil, nil, fs.ErrNotExist
	}
	f, err := s.root.Open(target)
	if err != nil {
		return nil, nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return f, info, nil
}
