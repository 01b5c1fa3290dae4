package appfile

import (
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

// fieldsOfAppFile lists what an app file may say, each as its path. A kind of block that stands in several places is
// listed with its fields where it stands outermost, and elsewhere by its name alone.
func fieldsOfAppFile() map[string]bool {
	type block struct {
		path string
		kind reflect.Type
	}
	fields, seen := map[string]bool{}, map[reflect.Type]bool{}
	for blocks := []block{{"", reflect.TypeFor[appBlock]()}}; len(blocks) > 0; blocks = blocks[1:] {
		b := blocks[0]
		if seen[b.kind] {
			continue
		}
		seen[b.kind] = true
		for _, f := range reflect.VisibleFields(b.kind) {
			name, what, _ := strings.Cut(f.Tag.Get("hcl"), ",")
			if what == "label" || name == "" {
				continue
			}
			path := b.path + name
			fields[path] = true
			if what != "block" {
				continue
			}
			kind := f.Type
			for kind.Kind() != reflect.Struct {
				kind = kind.Elem()
			}
			blocks = append(blocks, block{path + ".", kind})
		}
	}
	return fields
}

func TestManualNamesEveryFieldOfAppFile(t *testing.T) {
	b, err := os.ReadFile("../../../docs/app-file.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(b), "\n## Fields\n")
	text, _, _ = strings.Cut(text, "\n## ")
	known := fieldsOfAppFile()
	named := map[string]bool{"deploy.defaults": true} // it is only accepted
	names := regexp.MustCompile("`([a-z_.]+)[^`]*`")
	for line := range strings.Lines(text) {
		cells := strings.Split(line, "|")
		if len(cells) < 3 {
			continue
		}
		for _, m := range names.FindAllStringSubmatch(cells[1], -1) {
			name := m[1]
			if !known[name] && name != "app" {
				t.Errorf("docs/app-file.md has a field %s, and app files have none", name)
			}
			for ; name != ""; name = name[:max(0, strings.LastIndex(name, "."))] { // a block is named by its fields
				named[name] = true
			}
		}
	}
	for name := range known {
		if !named[name] {
			t.Errorf("docs/app-file.md does not name %s", name)
		}
	}
}
