package cli

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// appFileName is what init writes, and where deploy looks for changes.
const appFileName = "starling.hcl"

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

// unappliedChanges warns if the app file in this directory, or at the root of its repository, differs from what the
// cluster has. It is advice only: a file or server that cannot be read gives no warning.
func unappliedChanges(ctx context.Context, c *client.Client, name string) []string {
	paths := []string{appFileName, filepath.Join(gitOutput(ctx, ".", "rev-parse", "--show-cdup"), appFileName)}
	for _, path := range slices.Compact(paths) {
		_, apps, err := readAppFile(ctx, path)
		i := slices.IndexFunc(apps, func(a starling.App) bool { return a.Name == name })
		if err != nil || i < 0 {
			continue
		}
		_, changes, err := readRevision(ctx, c, &apps[i])
		if err != nil || len(changes) == 0 {
			return nil
		}
		return []string{fmt.Sprintf("%s differs from the applied app in %s%s; this deployment uses the applied settings. To change them, run: starling app apply %s",
			path, changes[0].Field, view.AndMore(len(changes)-1), path)}
	}
	return nil
}
