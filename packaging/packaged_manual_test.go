package packaging

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"testing"
)

func TestLinksOfThePackagedManualResolve(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "doc")
	sh(t, `packaging/package/manual.sh "$1"; test -s "$1/install.md"`, dir)
	packaged := os.DirFS(dir)
	link := regexp.MustCompile(`\]\((https://github\.com/starlingdeploy/starling/blob/\w+/)?([^:)#]+)[)#]`)
	err := fs.WalkDir(packaged, ".", func(page string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(page) != ".md" {
			return err
		}
		text, err := fs.ReadFile(packaged, page)
		for _, m := range link.FindAllStringSubmatch(string(text), -1) {
			tree, target := packaged, path.Join(path.Dir(page), m[2])
			if m[1] != "" {
				tree, target = os.DirFS(".."), path.Clean(m[2])
			}
			if _, err := fs.Stat(tree, target); err != nil {
				t.Errorf("%s: %v", page, err)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
