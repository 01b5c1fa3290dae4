//go:build linux

package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/internal/builds/treecheck"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// credentialNames are the entries of a home directory in which common tools keep credentials.
var credentialNames = []string{".aws", ".config", ".docker", ".git-credentials", ".gnupg", ".kube", ".netrc", ".npmrc", ".pypirc", ".ssh"}

// pushSelection decides which files a push stores. The zero value selects all.
type pushSelection struct {
	filter *treecheck.Filter
	bases  string        // the push's own cache, which CI jobs may keep inside the pushed folder
	home   string        // the user's home directory
	app    *starling.App // nil: none was named, or it cannot be read
	appErr error

	single  singleFile // zero: the whole folder
	private bool       // the folder is a temporary one, which nothing else writes
	archive bool       // the folder has the files of an archive

	homeFile string // one of the credentialNames that the release includes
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
	if s.single.entry != "" {
		return func(name string) bool { return name != s.single.entry }
	}
	if s.filter == nil {
		return func(string) bool { return false }
	}
	tree, own := os.DirFS(folder), treecheck.EntryOf(folder, s.bases)
	home := treecheck.PathIn(folder, s.home)
	return func(name string) bool {
		skipped := s.filter.Skips(tree, name) || name == own
		if !skipped && path.Dir(name) == home && slices.Contains(credentialNames, path.Base(name)) {
			s.homeFile = name
		}
		return skipped
	}
}

func (s *pushSelection) smallChunks() bool {
	return s.app != nil && s.app.Deploy.Container == nil && starling.CutsSmallChunks.AppliesTo(&s.app.Deploy)
}

// notes describes what the filter has found.
func (s *pushSelection) notes() (notes []string) {
	warn := func(format string, args ...any) {
		notes = append(notes, "warning: "+view.OneLine(fmt.Sprintf(format, args...)))
	}
	switch found := s.filter.VersionControl(); {
	case found == "":
	case s.filter.OmitVersionControl:
		notes = append(notes, "note: left out version-control data: "+view.OneLine(found))
	default:
		warn("the release contains version-control data, which may include credentials: %s; "+
			"leave it out with --exclude, or with --app for an app that has defaults = 5", found)
	}
	if s.homeFile != "" {
		warn("the release contains files of your home directory, such as %s, which may include credentials; leave them out with --exclude", s.homeFile)
	}
	if s.appErr != nil {
		warn("cannot read the app's defaults, so the digest may differ from other pushes: %v", s.appErr)
	}
	for _, pattern := range s.filter.Unused() {
		warn("--exclude %.200q excluded nothing", pattern)
	}
	return notes
}
