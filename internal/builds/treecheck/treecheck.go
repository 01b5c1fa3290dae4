// Package treecheck finds what a release's files probably should not contain. Builds and pushes share it.
//
// filter.go selects the files of a push, and arch.go finds programs for another architecture.
package treecheck

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/namelist"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	maxNamedFiles   = 5      // of each kind of finding
	maxCheckedFiles = 20_000 // whose ELF header is read, per tree
)

// Warnings checks the packed files of tree. arch is empty if the release names no architecture.
func Warnings(tree fs.FS, files []starling.File, arch string) []string {
	if !slices.ContainsFunc(files, func(f starling.File) bool { return f.Kind != starling.KindDir }) {
		release := strings.TrimSpace(arch + " release")
		return []string{fmt.Sprintf("the %s is empty: deploying it leaves the app without files", release)}
	}
	if arch == "" {
		return nil
	}
	return archWarnings(tree, files, arch)
}

// ArchiveWarnings checks the packed files of an archive. app is nil if it is unknown.
func ArchiveWarnings(files []starling.File, app *starling.App) (warnings []string) {
	warn := func(problem, remedy string, matches func(starling.File) bool) {
		var paths []string
		for _, f := range files {
			if matches(f) {
				paths = append(paths, fmt.Sprintf("%.200q", f.Path))
			}
		}
		if len(paths) > 0 {
			warnings = append(warnings, fmt.Sprintf("%s %s; %s", problem, namelist.First(paths, maxNamedFiles), remedy))
		}
	}
	const metadata = "the release contains metadata of macOS:"
	warn(metadata, "leave it out with --exclude '__MACOSX'", func(f starling.File) bool { return path.Base(f.Path) == "__MACOSX" })
	warn(metadata, "leave it out with --exclude '._*'", func(f starling.File) bool {
		return strings.HasPrefix(path.Base(f.Path), "._") && !strings.Contains("/"+f.Path, "/__MACOSX/")
	})
	// The agent's user owns the files. Without deploy.user, a machine's app_users or a systemd unit may still choose another.
	if app == nil || app.Deploy.User != "root" && (app.Deploy.User != "" || app.Deploy.Supervised() || app.Deploy.SystemdUnit != "") {
		warn("an app that runs as neither root nor the agent's user cannot read", "run chmod a+rX on these before you create the archive",
			func(f starling.File) bool {
				return f.Mode&0o004 == 0 || f.Kind == starling.KindDir && f.Mode&0o001 == 0
			})
	}
	return warnings
}
