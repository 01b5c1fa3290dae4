package treecheck

import (
	"os"
	"path/filepath"
)

// EntryOf returns the entry of folder to leave out so that dir leaves no trace in a release: dir itself, or its
// highest parent that contains nothing else. It returns "" if dir does not exist inside folder.
func EntryOf(folder, dir string) string {
	entry := PathIn(folder, dir)
	if entry == "" {
		return ""
	}
	for parent := filepath.Dir(entry); parent != "."; parent = filepath.Dir(entry) {
		if children, err := os.ReadDir(filepath.Join(folder, parent)); err != nil || len(children) > 1 {
			break
		}
		entry = parent
	}
	return entry
}

// PathIn returns the path of dir relative to folder, or "" if dir is neither folder nor exists inside it.
func PathIn(folder, dir string) string {
	folder, dir = resolve(folder), resolve(dir)
	relative, err := filepath.Rel(folder, dir)
	if err != nil || folder == "" || dir == "" || !filepath.IsLocal(relative) {
		return ""
	}
	return relative
}

// resolve returns an absolute path without symbolic links, or "" if there is no such file.
func resolve(path string) string {
	if path == "" {
		return ""
	}
	absolute, err := filepath.Abs(path)
	if err != nil {
		return ""
	}
	resolved, err := filepath.EvalSymlinks(absolute)
	if err != nil {
		return ""
	}
	return resolved
}
