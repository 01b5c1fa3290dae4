// Package workdir reads the app file and the git repository of the directory in which a command runs.
package workdir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/internal/config/appfile"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// AppFileName is what init writes, and where deploy looks for changes.
const AppFileName = "starling.hcl"

// HasAppFile reports whether this directory has an app file, even one that cannot be read.
func HasAppFile() bool {
	_, err := os.Stat(AppFileName)
	return !errors.Is(err, fs.ErrNotExist)
}

// ReadAppFile reads a file that the user has not named, so it refuses a pipe or a device, which could block.
func ReadAppFile(ctx context.Context, path string) (text []byte, apps []starling.App, err error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, nil, fmt.Errorf("%s is not a regular file", path)
	}
	if text, err = fileio.Read(nil, path); err == nil {
		apps, err = ParseApps(ctx, path, text)
	}
	return text, apps, err
}

// ParseApps parses an app file. Ctrl-C interrupts it.
func ParseApps(ctx context.Context, name string, src []byte) ([]starling.App, error) {
	return fileio.UntilInterrupted(ctx, func() ([]starling.App, error) { return appfile.Parse(name, src) })
}

// BlockOf returns the name of the app block that an app of a file comes from.
func BlockOf(a *starling.App) string {
	if a.Environment != nil {
		return a.Environment.Family
	}
	return a.Name
}

// InFamily reports whether an app is an environment of a family.
func InFamily(a starling.App) bool { return a.Environment != nil }
