// Package treecheck finds what a release's files probably should not contain. Builds and pushes share it.
//
// filter.go selects the files of a push, and arch.go finds programs for another architecture.
package treecheck

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"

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
