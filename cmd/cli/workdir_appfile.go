package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/starlingdeploy/starling/internal/config/appfile"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// appFileName is what init writes, and where deploy looks for changes.
const appFileName = "starling.hcl"

func hasAppFile() bool {
	_, err := os.Stat(appFileName)
	return !errors.Is(err, fs.ErrNotExist)
}

// readAppFile reads a file that the user has not named, so it refuses a pipe or a device, which could block.
func readAppFile(ctx context.Context, path string) (text []byte, apps []starling.App, err error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, nil, fmt.Errorf("%s is not a regular file", path)
	}
	if text, err = readInput(nil, path); err == nil {
		apps, err = parseApps(ctx, path, text)
	}
	return text, apps, err
}

func parseApps(ctx context.Context, name string, src []byte) ([]starling.App, error) {
	return untilInterrupted(ctx, func() ([]starling.App, error) { return appfile.Parse(name, src) })
}

// blockOf returns the name of the app block that an app of a file comes from.
func blockOf(a *starling.App) string {
	if a.Environment != nil {
		return a.Environment.Family
	}
	return a.Name
}

func inFamily(a starling.App) bool { return a.Environment != nil }
