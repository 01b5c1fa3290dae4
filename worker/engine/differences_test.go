package engine

import (
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/starlingdeploy/starling/internal/builds/dockerfile"
)

func parse(t *testing.T, text string) *dockerfile.File {
	f, err := dockerfile.Parse([]byte(text), dockerfile.Options{})
	check(t, err)
	return f
}

func TestDifferencesOfBuildahGetAWarning(t *testing.T) {
	for _, c := range []struct{ config, steps, want string }{
		{"", "ARG A=${B:-x}\nENV A=$A C=${A}\nCOPY --from=a --chown=1 --chmod=644 a b\nRUN --mount=target=/a echo ${A##*/}\nCMD a ${A%b}", ""},
		{"", "SHELL [\"bash\"]\nRUN a\nCMD [\"a\"]", ""},
		{"", "SHELL [\"bash\"]\nFROM a\nENTRYPOINT a", "4: the SHELL of ENTRYPOINT"},
		{`"Shell": ["conda"]`, "CMD a", "2: the SHELL of CMD"},
		{"", "COPY --exclude=a b c\nCOPY --chmod=+x a b", "2: --exclude 3: --chmod"},
		{"", "COPY <<E /a\nE", "2: a heredoc"},
		{"", "ENV A=${B##*/}", "2: this form of ${}"},
		{"", "ENV A=1\nARG A=2\nARG B=3", "3: an ARG with the name of an ENV variable"},
		{`"Env": ["A=1"]`, "ARG B\nARG A", "3: an ARG with the name of an ENV variable"},
		{"", "FROM base\nRUN --mount=from=a,target=/a true", "3: a mount of a stage"},
		{"", "ONBUILD RUN a", "2: ONBUILD"},
		{`"OnBuild": ["RUN a"]`, "FROM a", "1: ONBUILD"},
		{"", strings.Repeat("ADD --link a b\n", 12), "2: --link 3: --link 4: --link 5: --link 6: --link 7: --link 8: --link 9: --link 10: --link 11: --link"},
	} {
		r := newRecorder(t)
		_, err := r.Base(t.Context(), "base", "", image{`{"config": {` + c.config + `}}`, func(dir string) error { return os.Mkdir(dir, 0o700) }})
		check(t, err)
		short := strings.NewReplacer("line ", "", "buildah may treat ", "", " differently from Docker; to be sure of the image, install BuildKit on the worker", "")
		if got := short.Replace(strings.Join(oldest.differences(parse(t, "FROM base AS a\n"+c.steps), r.bases), " ")); got != c.want {
			t.Errorf("%q: got %q, want %q", c.steps, got, c.want)
		}
	}
}

func TestIgnoredFilesAreRemoved(t *testing.T) {
	tree := fstest.MapFS{".env": {}, "a/dist/x": {}, "a/src/y.key": {}, "b/z": {}, "link": {Mode: fs.ModeSymlink, Data: []byte("b")}}
	for _, c := range []struct{ ignore, mounts, left, stillIgnored string }{
		{"# nothing", "", ".env a a/dist a/dist/x a/src a/src/y.key b b/z link", ""},
		{"**/*.key\n/.env\nlink", "", "a a/dist a/dist/x a/src b b/z", ""},
		{"*\n!*/dist", "--mount=target=/all --mount=from=x,source=b,target=/b", "a a/dist a/dist/x", ""},
		{"*\n!a/dist", "--mount=source=a,target=/a", "a a/dist a/dist/x", ""},
		{"*\n!*/dist", "--mount=source=a,target=/a", "a a/dist a/dist/x", ""},
		{"*", "--mount=source=./a/src/,target=/a --mount=src=.env,target=/e", ".env a a/src a/src/y.key", "a/src\n.env"},
	} {
		dir := t.TempDir()
		files, err := os.OpenRoot(dir)
		check(t, err, os.CopyFS(dir, tree))
		r := Request{File: parse(t, "FROM scratch\nRUN "+c.mounts+" true"), Ignore: []byte(c.ignore)}
		warnings, err := removeIgnored(&r, files)
		var left []string
		check(t, err, fs.WalkDir(files.FS(), ".", func(name string, _ fs.DirEntry, err error) error { left = append(left, name); return err }), files.Close())
		if got := strings.Join(left[1:], " "); got != c.left || string(r.Ignore) != c.stillIgnored ||
			len(warnings) != len(strings.Fields(c.stillIgnored)) {
			t.Errorf("%+v: left %s, with %q ignored and the warnings %q", c, got, r.Ignore, warnings)
		}
	}
	if _, err := removeIgnored(&Request{Ignore: []byte("[")}, nil); !strings.Contains(fmt.Sprint(err), "pattern") {
		t.Error(err)
	}
}

func TestADirectoryWhoseNameIsNotUTF8IsRemoved(t *testing.T) {
	dir := t.TempDir()
	files, err := os.OpenRoot(dir)
	check(t, err, os.MkdirAll(dir+"/t/caf\xe9/x", 0o700))
	_, err = removeIgnored(&Request{File: parse(t, "FROM scratch"), Ignore: []byte("t")}, files)
	left, readErr := os.ReadDir(dir)
	if check(t, err, readErr, files.Close()); len(left) > 0 {
		t.Errorf("left %v", left)
	}
}
