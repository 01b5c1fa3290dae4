//go:build linux

package behaviour

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

// storeDir holds the observations of releases, which change only with the scripts. It is empty if none are stored.
var storeDir string

// TestMain keeps stored observations only after a run that passed, so that one wrong recording cannot fail later runs.
func TestMain(m *testing.M) {
	code, err := runWithStore(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

func runWithStore(m *testing.M) (int, error) {
	if flag.Parse(); !*enabled || *keep != "" {
		return m.Run(), nil
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return 0, err
	}
	key, err := scriptsKey(os.DirFS("testdata"))
	if err != nil {
		return 0, err
	}
	root := filepath.Join(cache, "starling-behaviour")
	if err := os.MkdirAll(root, 0o700); err != nil {
		return 0, err
	}
	// This run owns the store, and returns it if it passes.
	kept, own := filepath.Join(root, key), filepath.Join(root, "run-"+rand.Text())
	if err := os.Rename(kept, own); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	storeDir = own
	code := m.Run()
	if code == 0 {
		if err := os.Rename(own, kept); err != nil {
			fmt.Fprintln(os.Stderr, "the observations are not stored:", err)
		}
	}
	return code, os.RemoveAll(own)
}

// scriptsKey returns a digest of the files that scenarios run.
func scriptsKey(testdata fs.FS) (string, error) {
	var all []byte
	err := fs.WalkDir(testdata, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasPrefix(name, "accepted/") {
			return err
		}
		content, err := fs.ReadFile(testdata, name)
		all = fmt.Appendf(all, "%q %q\n", name, content)
		return err
	})
	return fmt.Sprintf("%x", sha256.Sum256(all)), err
}

func (s subject) stored(scenario string) (fs.FS, bool) {
	if storeDir == "" || s.commit == "" {
		return nil, false
	}
	dir := filepath.Join(storeDir, s.commit, scenario)
	_, err := os.Stat(dir)
	return os.DirFS(dir), err == nil
}

func (s subject) store(scenario string, observations fs.FS) error {
	if storeDir == "" || s.commit == "" {
		return nil
	}
	return os.CopyFS(filepath.Join(storeDir, s.commit, scenario), observations)
}

func TestStoredObservationsDependOnTheScripts(t *testing.T) {
	key := func(script, accepted string) string {
		key, err := scriptsKey(fstest.MapFS{"scenarios/a.sh": {Data: []byte(script)}, "accepted/0.4.0/a.txt": {Data: []byte(accepted)}})
		if err != nil {
			t.Fatal(err)
		}
		return key
	}
	if key("one", "") == key("two", "") {
		t.Error("a changed script keeps the key")
	}
	if key("one", "") != key("one", "reason: why") {
		t.Error("an accepted difference changes the key")
	}
}
