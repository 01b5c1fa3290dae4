package scaffold

import (
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"

	"github.com/starlingdeploy/starling/internal/config/input"
)

// wholeFiles decide how an app is built and started, so a part of one is not enough.
var wholeFiles = []string{"Procfile", "package.json", "go.mod", "Gemfile", "requirements.txt", "pyproject.toml"}

// read returns a file's text, or nothing if it is missing or no regular file. Source files are cut at maxSourceBytes.
func (r repo) read(name string) string {
	if slices.Contains(wholeFiles, path.Base(name)) {
		return r.readUpTo(name, input.MaxFileBytes)
	}
	return r.readUpTo(name, maxSourceBytes)
}

func (r repo) isRegular(name string) bool {
	info, err := fs.Stat(r.FS, name)
	return err == nil && info.Mode().IsRegular()
}

func (r repo) readUpTo(name string, limit int64) string {
	if !r.isRegular(name) {
		return ""
	}
	f, err := r.Open(name)
	if err != nil {
		return ""
	}
	defer f.Close()
	raw, _ := io.ReadAll(io.LimitReader(f, limit)) // an unreadable file only makes the detection less precise
	if text, err := input.Normalize(raw); err == nil {
		return string(text)
	}
	return string(raw) // binary
}

// checkManifests returns the reason why one of wholeFiles cannot be read correctly.
func (r repo) checkManifests() error {
	for _, name := range wholeFiles {
		if !r.isRegular(name) {
			continue
		}
		f, err := r.Open(name)
		if err != nil {
			return err
		}
		_, err = input.Read(name, f)
		if err := cmp.Or(err, f.Close()); err != nil {
			return err
		}
	}
	text := []byte(r.read("Procfile"))
	for _, entry := range procfileRE().FindAllIndex(text, -1) {
		if err := input.CheckUTF8(text, entry[0], entry[1]); err != nil {
			return fmt.Errorf("%s:%w", "Procfile", err)
		}
	}
	return nil
}
