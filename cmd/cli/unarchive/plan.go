package unarchive

import (
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	maxEntries   = 2 * starling.MaxFiles // including those that later ones replace
	maxNameBytes = 255                   // of one element of a path

	defaultFileMode = 0o644
	defaultDirMode  = fs.ModeDir | 0o755

	hintLimits   = "an archive may expand to 64 GiB and 200,000 files and directories: leave some out when you create it"
	hintRecreate = "create it from inside the folder, as with tar -C FOLDER -cf app.tar ."
)

// plan is the tree that an archive describes. Every parent in it is a directory. As with tar, the last entry of a name wins.
type plan struct {
	entries []*entry          // in the archive's order
	tree    map[string]*entry // by clean path; hard links share their entry

	contentBytes int64
	pathBytes    int
}

func newPlan() *plan { return &plan{tree: map[string]*entry{}} }

func (p *plan) add(next entry) error {
	e := &next
	p.entries = append(p.entries, e)
	p.pathBytes += len(e.name) + len(e.link)
	name, err := cleanName(e.name)
	if err != nil {
		return err
	}
	if e.hardLink {
		if e = p.tree[path.Clean(e.link)]; e == nil || e.mode.IsDir() {
			return refuse(hintRecreate, "hard link %.200q points to %.200q, which is not an earlier file of the archive", name, next.link)
		}
	}
	switch kind := e.mode.Type(); {
	case kind != 0 && kind != fs.ModeDir && kind != fs.ModeSymlink:
		return refuse("leave it out when you create the archive", "%.200q is a device, pipe or other special file: only files, directories and symlinks can be deployed", name)
	case kind == fs.ModeSymlink && (e.link == "" || len(e.link) >= starling.MaxPathBytes || strings.ContainsRune(e.link, 0)):
		return refuse(hintRecreate, "symlink %.200q has no usable target", name)
	case e.size > starling.MaxArtifactBytes-p.contentBytes:
		return tooLarge()
	}
	p.contentBytes += e.size
	if err := p.place(name, e); err != nil {
		return err
	}
	if len(p.tree) > starling.MaxFiles || len(p.entries) > maxEntries {
		return refuse(hintLimits, "has more than %d files and directories", starling.MaxFiles)
	}
	if p.pathBytes > starling.MaxManifestBytes {
		return refuse("use fewer files or shorter names", "has more than %d bytes of file names", starling.MaxManifestBytes)
	}
	return nil
}

// place adds an entry and its missing parents to the tree.
func (p *plan) place(name string, e *entry) error {
	if name == "." && e.mode.IsDir() {
		return nil
	}
	if old := p.tree[name]; name == "." || old != nil && old.mode.IsDir() != e.mode.IsDir() {
		return refuse(hintRecreate, "%.200q is both a directory and a file or symlink", name)
	}
	p.tree[name] = e
	dir := path.Dir(name)
	for ; dir != "." && p.tree[dir] == nil; dir = path.Dir(dir) {
		p.tree[dir] = &entry{mode: defaultDirMode}
		p.pathBytes += len(dir)
	}
	if dir != "." && !p.tree[dir].mode.IsDir() {
		return refuse(hintRecreate, "%.200q is inside %.200q, which is a file or symlink", name, dir)
	}
	return nil
}

func cleanName(name string) (string, error) {
	elements := strings.Split(name, "/")
	if path.IsAbs(name) || slices.Contains(elements, "..") {
		return "", refuse(hintRecreate, "%.200q leads outside the archive's folder", name)
	}
	invalid := func(s string) bool { return len(s) > maxNameBytes || strings.ContainsRune(s, 0) }
	if len(name) > starling.MaxPathBytes || slices.ContainsFunc(elements, invalid) {
		return "", refuse("rename it: a name may have 255 bytes, and a path 4,096", "%.200q is not a valid file name", name)
	}
	return path.Clean(name), nil
}

func tooLarge() error {
	return refuse(hintLimits, "is larger than %d bytes when unpacked", int64(starling.MaxArtifactBytes))
}
