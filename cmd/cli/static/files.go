package static

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// wellKnown is the only public name that begins with a dot (RFC 8615).
const wellKnown = ".well-known"

// PrivateExtensions returns the default of Config.Hidden: databases, keys, the source code of servers, and backups.
func PrivateExtensions() []string {
	return []string{"db", "db3", "sqlite", "sqlite3", "sql", "env", "tfstate", "tfvars", "key", "pem", "p12", "pfx", "php", "py", "pyc", "rb", "bak", "old", "orig"}
}

// privateNames are SSH keys, and server-side files that often hold passwords.
var privateNames = []string{
	"id_rsa", "id_dsa", "id_ecdsa", "id_ed25519", "_headers", "_redirects", "netlify.toml", "wrangler.toml", "_worker.js", "_middleware.js", "_middleware.ts",
	"credentials.json", "secrets.json", "secrets.yml", "secrets.yaml", "docker-compose.yml", "docker-compose.yaml", "compose.yml", "compose.yaml",
}

// copySuffixRE matches what compressors and editors append to the name of a copy.
var copySuffixRE = regexp.MustCompile(`(?i)(?:\.(?:tar|gz|bz2|xz|zst|zip|save|swp|backup|tmp))+$`)

// relative cleans a slash-separated path, and makes it relative to the site. The site itself is "".
func relative(name string) string { return path.Clean("/" + name)[1:] }

func isWithin(dir, name string) bool { return strings.HasPrefix(name, dir+"/") }

// isPublic reports whether a relative path is free of dot files, app files, private names and hidden extensions. Any HCL file may be an app file.
func (s *Site) isPublic(name string) bool {
	for _, form := range []string{name, copySuffixRE.ReplaceAllString(name, "")} {
		extension, _, _ := strings.Cut(strings.Trim(path.Ext(form), ".~"), "-") // SQLite appends -wal or -journal
		if extension != "" && slices.Contains(s.conf.Hidden, strings.ToLower(extension)) || slices.Contains(privateNames, path.Base(form)) {
			return false
		}
	}
	for element := range strings.SplitSeq(strings.ToLower(name), "/") {
		if strings.HasPrefix(element, ".") && element != wellKnown || strings.HasSuffix(element, ".hcl") || strings.Contains(element, "starling.hcl") {
			return false
		}
	}
	return true
}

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
