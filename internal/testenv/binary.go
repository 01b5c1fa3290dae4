package testenv

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// Root returns the repository's directory.
func Root(t testing.TB) string {
	t.Helper()
	dir, err := findRoot()
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// The working directory at start, because tests may change it.
var startDir, errStartDir = os.Getwd()

func findRoot() (string, error) {
	if errStartDir != nil {
		return "", errStartDir
	}
	for dir := startDir; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("no go.mod in or above " + startDir)
}

// Starling returns the path of the starling program. checks/test.sh builds it once for all packages and names it in
// STARLING_TEST_BINARY. Otherwise the first call builds it into bin/test.
func Starling(t testing.TB) string {
	t.Helper()
	Integration(t)
	path, err := starling()
	if err == nil {
		_, err = os.Stat(path) // also invalidates cached test results when the program changes
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

var starling = sync.OnceValues(func() (string, error) {
	if path := os.Getenv("STARLING_TEST_BINARY"); path != "" {
		return path, nil
	}
	root, err := findRoot()
	if err != nil {
		return "", err
	}
	path := filepath.Join(root, "bin", "test", "starling")
	build := exec.Command("go", "build", "-buildvcs=false", "-o", path, "./cmd/starling")
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("go build: %w\n%s", err, out)
	}
	return path, nil
})
