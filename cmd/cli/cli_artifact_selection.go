//go:build linux

package cli

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/treecheck"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// pushSelection decides which files a push stores.
type pushSelection struct {
	filter *treecheck.Filter
	bases  string        // the push's own cache, which CI jobs may keep inside the pushed folder
	app    *starling.App // nil: none was named, or it cannot be read
	appErr error
}

// readApp applies the app's defaults. A push does not depend on the app's home, so a failure only becomes a warning.
func (s *pushSelection) readApp(ctx context.Context, c *client.Client, name string) {
	if name == "" {
		return
	}
	app, err := c.App(ctx, name)
	if err == nil {
		s.app, s.filter.OmitVersionControl = app, starling.OmitsVersionControl.AppliesTo(&app.Deploy)
	} else if !errors.Is(err, starling.ErrNotFound) {
		s.appErr = err
	}
}

// skips returns the test for the entries of a folder that are left out.
func (s *pushSelection) skips(folder string) func(name string) bool {
	tree, own := os.DirFS(folder), treecheck.EntryOf(folder, s.bases)
	return func(name string) bool { return s.filter.Skips(tree, name) || name == own }
}

func (s *pushSelection) smallChunks() bool {
	return s.app != nil && s.app.Deploy.Container == nil && starling.CutsSmallChunks.AppliesTo(&s.app.Deploy)
}

// report prints what the filter has found.
func (s *pushSelection) report(cmd *cobra.Command) error {
	var warnings []string
	switch found := s.filter.VersionControl(); {
	case found == "":
	case s.filter.OmitVersionControl:
		note(cmd, "note: left out version-control data: %s", found)
	default:
		warnings = append(warnings, "the release contains version-control data, which may include credentials: "+found+
			"; leave it out with --exclude, or with --app for an app that has defaults = 5")
	}
	if s.appErr != nil {
		warnings = append(warnings, fmt.Sprintf("cannot read the app's defaults, so the digest may differ from other pushes: %v", s.appErr))
	}
	for _, pattern := range s.filter.Unused() {
		warnings = append(warnings, fmt.Sprintf("--exclude %.200q excluded nothing", pattern))
	}
	return printWarnings(notesOf(cmd), warnings)
}
