package worker

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// layOutput puts a built artifact into a new folder, as a machine does, and returns it.
func (r *rig) layOutput(t *testing.T) string {
	t.Helper()
	digest := r.mustComplete(t).Artifact.Digest
	dir, files := t.TempDir(), r.blobs.files(t, digest)
	for _, f := range r.blobs.manifest(t, digest).Files {
		var err error
		switch p := filepath.Join(dir, f.Path); f.Kind {
		case starling.KindDir:
			err = os.MkdirAll(p, 0o755)
		case starling.KindSymlink:
			err = os.Symlink(f.Link, p)
		default:
			err = os.WriteFile(p, []byte(files[f.Path]), os.FileMode(f.Mode))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// runIn runs a program of a release as an agent does: in the release's folder.
func runIn(t *testing.T, dir string, argv ...string) string {
	t.Helper()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir, cmd.Env = dir, []string{"PATH=" + defaultPath}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%q: %v\n%s", argv, err, out)
	}
	return strings.TrimSpace(string(out))
}

// TestVirtualEnvironment builds a project of Python as people do, and runs it in another folder.
func TestVirtualEnvironment(t *testing.T) {
	if out, err := exec.Command("/usr/bin/python3", "-c", "import venv").CombinedOutput(); err != nil {
		t.Skipf("apt-get install python3-venv: %v: %s", err, out)
	}
	// Both as pip and setuptools leave them, who would take long: a script, and an editable package.
	const finder = `cat >$site/__editable___greet_finder.py <<END
import sys
from importlib.machinery import PathFinder
MAPPING = {'greet': '$PWD/greet'}
class Finder:
    def find_spec(name, path=None, target=None):
        if name in MAPPING: return PathFinder.find_spec(name, [MAPPING[name].rpartition('/')[0]])
def install(): sys.meta_path.append(Finder)
END
echo "import __editable___greet_finder as f; f.install()" >$site/__editable__.greet.pth`
	const code = "import sys\ndef main(): print('hello from', sys.prefix, *sys.argv[1:])\n"
	repo := newRepo(t)
	job := jobFor(repo.dir, repo.commit("greet/__init__.py", code, "lib/surf.py", code), "PATH="+defaultPath+`
		python3 -m venv --without-pip .venv && . .venv/bin/activate && site=$(echo .venv/lib/*/site-packages) && echo $PWD/lib >$site/surf.pth
		`+finder+`
		printf "#!$VIRTUAL_ENV/bin/python\nimport greet\ngreet.main()\n" >.venv/bin/greet && chmod 755 .venv/bin/greet && greet during the build`)
	job.App.Build.Output = "."
	r := build(t, SandboxAuto, job)
	dir := r.layOutput(t)
	bin, want := filepath.Join(dir, ".venv/bin"), "hello from "+filepath.Join(dir, ".venv")
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(filepath.Join(bin, "greet"), link); err != nil {
		t.Fatal(err)
	}
	for _, argv := range [][]string{
		{filepath.Join(bin, "greet")},
		{link},
		{".venv/bin/python", "-c", "import greet; greet.main()"},
		{"/bin/sh", "-c", ". .venv/bin/activate && greet"},
		{"/bin/bash", "-c", "cd / && . " + bin + "/activate && exec python -c 'import surf; surf.main()'"},
	} {
		if got := runIn(t, dir, argv...); got != want {
			t.Errorf("%q says %q, want %q", argv, got, want)
		}
	}
	if got := runIn(t, dir, ".venv/bin/greet", "a b", "$c"); got != want+" a b $c" {
		t.Errorf("arguments come as %q", got)
	}
}

// TestScriptsOfOtherInterpreters: whatever the language, and with the build's own cache left as it was.
func TestScriptsOfOtherInterpreters(t *testing.T) {
	modes(t, func(t *testing.T, mode SandboxMode) {
		repo := newRepo(t)
		job := jobFor(repo.dir, repo.commit("f", "x"), `
			cache=${GOCACHE%/*}; mkdir -p out/lib out/bin && cd out
			printf '#!/bin/sh\necho "interpreted $*"\n' >lib/own && chmod 755 lib/own
			printf "#!$PWD/lib/own -x\nline 2\n" >$cache/script && chmod 755 $cache/script
			ln $cache/script bin/script || cp $cache/script bin/script
			printf "#!$cache/nowhere\n" >bin/lost && chmod 755 bin/lost
			printf '#!/bin/sh\necho plain\n' >bin/plain && chmod 755 bin/plain
			ln -s $PWD/lib/own bin/own; ln -s /usr/bin/env bin/env; ln -s $PWD root`)
		r := build(t, mode, job)
		dir := r.layOutput(t)
		if got, want := runIn(t, dir, "bin/script", "1", "2"), "interpreted -x bin/script 1 2"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if got := runIn(t, dir, "root/bin/own", "3"); got != "interpreted 3" {
			t.Errorf("by a link: %q", got)
		}
		if got := runIn(t, dir, "bin/env", "echo", "4"); got != "4" {
			t.Errorf("a program of the system: %q", got)
		}
		if b, err := os.ReadFile(filepath.Join(dir, "bin/plain")); err != nil || string(b) != "#!/bin/sh\necho plain\n" {
			t.Errorf("a script that needs nothing became %q, %v", b, err)
		}
		cached, err := os.ReadFile(filepath.Join(r.cfg.DataDir, "cache", "hello", "script"))
		if err != nil || strings.Contains(string(cached), "/usr/bin/env") {
			t.Errorf("the script in the cache became %q, %v", cached, err)
		}
		if log := r.leader.logText(); !strings.Contains(log, "bin/lost needs the interpreter ") || !strings.Contains(log, "bin/env will run the target machine's /usr/bin/env") {
			t.Errorf("the log lacks notes:\n%s", log)
		}
	})
}
