//go:build linux

package artifactcmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/builds/treecheck"
)

func TestPushOmitsCredentialsOfAHomeInsideTheFolder(t *testing.T) {
	folder := t.TempDir()
	home := filepath.Join(folder, "home")
	bases := filepath.Join(home, ".cache", "starling", "bases")
	if err := os.MkdirAll(bases, 0o700); err != nil {
		t.Fatal(err)
	}
	var includes []string
	push := func(excludes ...string) (size int64, notes string) {
		t.Helper()
		filter, err := treecheck.NewFilter(excludes, includes)
		if err != nil {
			t.Fatal(err)
		}
		s := &pushSelection{filter: filter, bases: bases, home: home}
		if size, err = sizeOfTrees(map[string]string{"": folder}, s); err != nil {
			t.Fatal(err)
		}
		return size, strings.Join(s.notes(), "\n")
	}
	for _, step := range []struct {
		file, note string
		size       int64
	}{{filepath.Join(bases, "chunk"), "", 0}, {filepath.Join(home, ".gitignore"), "", 1}, {filepath.Join(home, ".netrc"), "home/.netrc", 1}} {
		if err := os.WriteFile(step.file, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
		if size, notes := push(); size != step.size || !strings.Contains(notes, step.note) || (notes == "") != (step.note == "") {
			t.Errorf("with %s: %d bytes, notes %q", step.file, size, notes)
		}
	}
	includes = []string{".netrc"}
	if size, notes := push(); size != 2 || notes != "" {
		t.Errorf("with --include: %d bytes, notes %q", size, notes)
	}
	if size, notes := push("/home"); size != 0 || notes != "" {
		t.Errorf("with --exclude: %d bytes, notes %q", size, notes)
	}
}

// operator upgrade pushes its binaries with the zero value.
func TestZeroSelectionSkipsNothing(t *testing.T) {
	if new(pushSelection).skips(t.TempDir())(".git") {
		t.Error("a file is left out")
	}
}
