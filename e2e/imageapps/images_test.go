package imageapps

import (
	"archive/tar"
	"bytes"
	"debug/elf"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	securejoin "github.com/cyphar/filepath-securejoin"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/starlingdeploy/starling/internal/testenv/testimage"
)

const (
	baseFiles = "bin/busybox usr/bin/setpriv lib*/ld-linux* usr/share/zoneinfo/UTC"
	appUser   = 999
)

// saveImages writes NAME-v1.tar and NAME-v2.tar, which differ in /app/version, and returns their paths.
func (a app) saveImages(t *testing.T, dir string) (paths []string) {
	config := v1.ImageConfig{
		Entrypoint: []string{"/app/entrypoint"}, Cmd: strings.Fields(a.command), WorkingDir: "/app", User: a.user, StopSignal: a.stopSignal,
		Env:          append([]string{"PATH=/usr/local/bin:/usr/bin:/bin"}, a.env...),
		ExposedPorts: map[string]struct{}{fmt.Sprint(a.port, "/tcp"): {}},
	}
	top := layer{}
	if a.volume != "" {
		config.Volumes = map[string]struct{}{a.volume: {}}
		top.add(tar.Header{Name: a.volume[1:], Typeflag: tar.TypeDir, Mode: 0o755, Uid: appUser, Gid: appUser}, nil)
	}
	files, err := os.ReadDir(filepath.Join("testdata", a.name))
	must(t, err)
	for _, file := range files {
		body, err := os.ReadFile(filepath.Join("testdata", a.name, file.Name()))
		must(t, err)
		top.add(tar.Header{Name: "app/" + file.Name(), Mode: 0o755}, body)
	}
	base := a.baseLayer(t)
	for _, version := range []string{"v1", "v2"} {
		top.add(tar.Header{Name: "app/version", Mode: 0o644}, []byte(version+"\n"))
		name := filepath.Join(dir, a.name+"-"+version+".tar")
		must(t, os.WriteFile(name, testimage.Image{Config: config, Layers: [][]byte{base, top.archive()}}.DockerSave(), 0o644))
		paths = append(paths, name)
	}
	return paths
}

func (a app) baseLayer(t *testing.T) []byte {
	l := layer{}
	for pattern := range strings.FieldsSeq(baseFiles + " " + a.files) {
		for _, name := range packaged(t, pattern) {
			l.copy(t, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(l)) {
		if strings.HasSuffix(path.Dir(name), "bin") {
			program := path.Base(name)
			if strings.Contains(program, ".") { // Debian's version suffix
				program = strings.TrimRight(program, ".0123456789")
			}
			l.link("usr/local/bin/"+program, "/"+name)
		}
	}
	for applet := range strings.FieldsSeq(output(t, packagedCommand(t, "bin/busybox", "--list"))) {
		if applet != "busybox" {
			l.link("bin/"+applet, "busybox")
		}
	}
	l.add(tar.Header{Name: "tmp", Typeflag: tar.TypeDir, Mode: 0o1777}, nil)
	l.add(tar.Header{Name: "run", Typeflag: tar.TypeDir, Mode: 0o755}, nil)
	l.link("var/run", "/run")
	l.add(tar.Header{Name: "etc/passwd", Mode: 0o644}, fmt.Appendf(nil, "root:x:0:0::/:/bin/sh\napp:x:%d:%[1]d::/app:/bin/sh\n", appUser))
	l.add(tar.Header{Name: "etc/group", Mode: 0o644}, fmt.Appendf(nil, "root:x:0:\napp:x:%d:\n", appUser))
	return l.archive()
}

// packaged returns the files of the unpacked packages that match a glob. There is at least one.
func packaged(t *testing.T, pattern string) []string {
	names, err := fs.Glob(os.DirFS(*root), pattern)
	if len(names) == 0 {
		t.Fatalf("nothing in %s matches %s: %v", *root, pattern, err)
	}
	return names
}

// layer has a layer's entries by name.
type layer map[string]testimage.Entry

// add adds an entry and its parents.
func (l layer) add(h tar.Header, body []byte) {
	l[h.Name] = testimage.Entry{Header: h, Body: body}
	if dir := path.Dir(h.Name); dir != "." && l[dir].Name == "" {
		l.add(tar.Header{Name: dir, Typeflag: tar.TypeDir, Mode: 0o755}, nil)
	}
}

func (l layer) link(name, target string) {
	l.add(tar.Header{Name: name, Typeflag: tar.TypeSymlink, Linkname: target, Mode: 0o777}, nil)
}

// copy adds a packaged file or directory and the libraries that it needs. It follows links.
func (l layer) copy(t *testing.T, name string) {
	from, err := securejoin.SecureJoin(*root, name)
	must(t, err)
	info, err := os.Stat(from)
	if l[name].Body != nil || os.IsNotExist(err) { // links may lead to documentation, which is not unpacked
		return
	}
	must(t, err)
	if info.IsDir() {
		children, err := os.ReadDir(from)
		must(t, err)
		for _, child := range children {
			l.copy(t, path.Join(name, child.Name()))
		}
		return
	}
	body, err := os.ReadFile(from)
	must(t, err)
	l.add(tar.Header{Name: name, Mode: int64(info.Mode().Perm())}, body)
	if bytes.HasPrefix(body, []byte(elf.ELFMAG)) {
		program, err := elf.NewFile(bytes.NewReader(body))
		must(t, err)
		libraries, err := program.ImportedLibraries()
		must(t, err)
		for _, library := range libraries {
			l.copy(t, packaged(t, "usr/lib/*-linux-*/"+library)[0])
		}
	}
}

func (l layer) archive() []byte {
	return testimage.Layer(slices.SortedFunc(maps.Values(l), func(a, b testimage.Entry) int { return strings.Compare(a.Name, b.Name) })...)
}
