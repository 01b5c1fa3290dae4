//go:build linux

package artifactcmd

import (
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/internal/builds/treecheck"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// credentialNames are the entries of a home directory in which common tools keep credentials.
var credentialNames = []string{
	".aws", ".azure", ".config", ".docker", ".git-credentials", ".gnupg", ".kube", ".netrc", ".npmrc", ".password-store", ".pgpass", ".pypirc", ".ssh", ".vault-token",
}

// pushSelection decides which files a push stores. The zero value selects all.
type pushSelection struct {
	filter *treecheck.Filter
	bases  string        // the push's own cache, which CI jobs may keep inside the pushed folder
	home   string        // the user's home directory
	app    *starling.App // nil: none was named, or it cannot be read

	single  singleFile // zero: the whole folder
	private bool       // the folder is a temporary one, which nothing else writes
	image   bool       // the folder has the layers of an image, which keep large chunks
	archive bool       // the folder has the files of an archive

	homeFiles []string // the credentialNames that are left out
}

// readApp reads the app for warnings and hints, on which a push does not depend.
func (s *pushSelection) readApp(ctx context.Context, c *client.Client, name string) {
	if name != "" {
		s.app, _ = c.App(ctx, name)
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
		if s.filter.Skips(tree, name) || name == own {
			return true
		}
		if path.Dir(name) != home || !slices.Contains(credentialNames, path.Base(name)) || s.filter.Includes(tree, name) {
			return false
		}
		s.homeFiles = append(s.homeFiles, name)
		return true
	}
}

// notes describes what the filter has found.
func (s *pushSelection) notes() (notes []string) {
	warn := func(format string, args ...any) {
		notes = append(notes, "warning: "+view.OneLine(fmt.Sprintf(format, args...)))
	}
	if found := s.filter.VersionControl(); found != "" {
		notes = append(notes, "note: left out version-control data: "+view.OneLine(found))
	}
	if len(s.homeFiles) > 0 {
		names := slices.Compact(slices.Sorted(slices.Values(s.homeFiles)))
		notes = append(notes, "note: left out files of your home directory that may hold credentials: "+view.OneLine(strings.Join(names, ", ")))
	}
	for _, pattern := range s.filter.Unused() {
		warn("--exclude %.200q excluded nothing", pattern)
	}
	return notes
}
