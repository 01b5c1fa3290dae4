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

// unappliedChanges warns if the app file in this directory, or at the root of its repository, differs from what the
// cluster has. It is advice only: a file or server that cannot be read gives no warning.
func unappliedChanges(ctx context.Context, c *client.Client, name string) []string {
	paths := []string{appFileName, filepath.Join(gitOutput(ctx, ".", "rev-parse", "--show-cdup"), appFileName)}
	for _, path := range slices.Compact(paths) {
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
			continue
		}
		text, err := readInput(nil, path)
		if err != nil {
			continue
		}
		apps, err := parseApps(ctx, path, text)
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
