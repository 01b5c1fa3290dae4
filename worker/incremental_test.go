package worker

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
)

const reusedText = "reusing the previous checkout; files written: "

func noError(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func newKeepingRig(t *testing.T) *rig {
	needBwrap(t)
	r := newRig(t, SandboxRequire)
	if !r.worker.checkouts.enabled {
		t.Skip("checkouts are not kept on this file system")
	}
	return r
}

// rebuild runs a job and returns the artifact's files. The log must contain text. Empty text requires a fresh checkout.
func (r *rig) rebuild(t *testing.T, job *rpc.Job, text string) map[string]string {
	t.Helper()
	r.leader = newTestLeader()
	r.worker.cfg.Leader = r.leader
	r.worker.build(t.Context(), job)
	done := r.mustComplete(t)
	if log := r.leader.logText(); !strings.Contains(log, text) || text == "" && strings.Contains(log, reusedText) {
		t.Fatalf("want %q in the log, got:\n%s", text, log)
	}
	return r.blobs.files(t, done.Artifact.Digest)
}

// describeTree returns the content and metadata of each entry outside .git.
func describeTree(t *testing.T, dir string) map[string]string {
	t.Helper()
	tree := map[string]string{}
	noError(t, filepath.WalkDir(dir, func(p string, d fs.DirEntry, err error) error {
		if err != nil || p == dir {
			return ignoreMissing(err)
		}
		if p == filepath.Join(dir, ".git") {
			return fs.SkipDir
		}
		var st unix.Stat_t
		attributes, err := unix.Llistxattr(p, nil)
		noError(t, err, unix.Lstat(p, &st))
		text := ""
		if d.Type().IsRegular() {
			text = fmt.Sprint(st.Nlink, " ", content(t, p, ""))
		} else if d.Type() == fs.ModeSymlink {
			text, err = os.Readlink(p)
		}
		tree[p[len(dir):]] = fmt.Sprintf("%o %d %q", st.Mode, attributes, text)
		return err
	}))
	return tree
}

// Shell commands that change the paths $1 and $2. They may fail, for example if a path is missing.
var (
	commitEdits = []string{
		`rm -rf "$1"; mkdir -p "$(dirname "$1")"; echo $3 >"$1"`,
		`rm -rf "$1"; mkdir -p "$1"; echo $3 >"$1/a"; echo $3 >"$1/b"`,
		`rm -rf "$1"; ln -s nowhere "$1"`, `rm -rf "$1"`, `chmod +x "$1"`, `mv "$1" "$2"`,
	}
	buildEdits = append([]string{
		`cp -p "$1" time && printf x | dd of="$1" conv=notrunc && touch -r time "$1"`,
		`chmod 700 "$1"`, `chmod 0 "$1"`, `ln -f "$1" "$2"`, `rm -rf "$1"; mkfifo "$1"`,
		`mv "$1" moved && ln -s "$PWD/moved" "$1"`, `mv "$1" swap; mv "$2" "$1"; mv swap "$2"`,
		`echo '* eol=crlf' >.gitattributes`, `echo junk >.git/index`, `mkdir -p "$1/.git/empty"`,
	}, commitEdits...)
)

func TestKeptCheckoutEqualsFreshClone(t *testing.T) {
	testenv.Heavy(t)
	for seed, format := range []string{"sha1", "sha256"} {
		r, source, random := newKeepingRig(t), newRepo(t), rand.New(rand.NewPCG(uint64(seed), 1))
		noError(t, emptyDir(source.dir))
		source.git("init", "--quiet", "--object-format="+format)
		source.commit("constant", "line\n", "a/a", "1\n", "a/b", "2\n", "b/a/a", "3\n", "b/b", "4\n")
		name := func() string {
			return []string{"a", "b", "a/a", "a/b", "b/a", "b/b", "b/a/a", "c/ü *\n", "c/d"}[random.IntN(9)]
		}
		edit := func(dir string, edits []string, n int) {
			for range n {
				cmd := exec.Command("sh", "-c", `test -p "$1" || { `+edits[random.IntN(len(edits))]+"; }; true", "sh", name(), name(), fmt.Sprint(random.IntN(10)))
				cmd.Dir = dir
				noError(t, cmd.Run())
			}
		}
		for round := range 24 {
			edit(source.dir, commitEdits, 2)
			if round%8 == 0 {
				source.commit(".gitattributes", []string{"", "* eol=crlf"}[round/8%2])
			}
			c := newCheckout(t, r, sourceAt(source))
			r.worker.takeCheckout(jobFor(c.repo, c.id, ""), &c.ws)
			_, err := c.run(t.Context())
			noError(t, err)
			if log := string(c.out.finish()); strings.Contains(log, reusedText) == (round%8 == 0) {
				t.Fatalf("round %d: %s", round, log)
			}
			clone := t.TempDir()
			source.git("clone", "--quiet", "--shared", "--template=", ".", clone)
			want := describeTree(t, clone)
			if got := describeTree(t, c.ws.src()); !maps.Equal(got, want) {
				t.Fatalf("round %d:\n got %q\nwant %q", round, got, want)
			}
			(&repo{t, c.ws.src()}).git("diff-index", "--exit-code", "HEAD") // trusts the stat data of the index
			(&repo{t, c.ws.src()}).git("fsck")                              // verifies its checksum

			_ = unix.Lsetxattr(filepath.Join(c.ws.src(), name()), "user.secret", []byte("x"), 0) // the path may be missing
			edit(c.ws.src(), buildEdits, 3)
			r.worker.checkouts.keep(c.ws)
			for path, got := range describeTree(t, filepath.Join(r.worker.checkouts.dir, "hello")) {
				if got != want[path] {
					t.Fatalf("round %d: the build's %q is kept: %s", round, path, got)
				}
			}
		}
	}
}

func sourceAt(r *repo) source { return source{repo: r.dir, id: r.commit()} }

func TestKeptCheckoutInBuilds(t *testing.T) {
	r, source, lib := newKeepingRig(t), newRepo(t), newRepo(t)
	large := make([]byte, 3<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(large)
	lib.commit("f", "lib")
	source.addSubmodule("out/lib", lib.dir, lib)
	source.commit("out/a", "1", "out/large", string(large), "out/z", "1", "dir/f", "1")
	outside := newRepo(t)
	outside.commit("f", "outside")
	run := func(script, logged, wantLarge string, changes ...string) string {
		t.Helper()
		files := r.rebuild(t, jobFor(source.dir, source.commit(changes...), `set -ex
			git diff-index --exit-code HEAD; test -z "$(git status --porcelain --ignored)"
			test ! -e /cache/built || test -z "$(find . ! -newer /cache/built)"
			ls -t out/a out/large out/z >out/order
			touch /cache/built; `+script), logged)
		if files["large"] != wantLarge || files["lib/f"] != "lib" || files["a"] != content(t, source.dir, "out/a") {
			t.Fatalf("got %.20q", files)
		}
		return files["order"]
	}
	order := run("", "", string(large))
	if got := run("", reusedText+"2", string(large), "out/a", "2"); got != order { // the submodule counts too
		t.Errorf("the order of times changed from %q to %q", order, got)
	}
	clear(r.blobs.chunks)
	run("rm -r dir; ln -s "+outside.dir+" dir", reusedText+"1", string(large))
	run("touch -r out/large t; printf xx | dd of=out/large conv=notrunc; touch -r t out/large", reusedText+"2", "xx"+string(large[2:]))
	run("", reusedText+"2", string(large))
	run("chmod 777 .", reusedText+"2", "yy"+string(large[2:]), "out/large", "yy"+string(large[2:]))
	run("", "", "yy"+string(large[2:]))
	if got := content(t, outside.dir, "f"); got != "outside" {
		t.Errorf("the target of a symlink was changed to %q", got)
	}
}

// The rig cannot fetch manifests, so only the remembered one can show that the files are the same.
func TestKeptCheckoutRemembersItsArtifact(t *testing.T) {
	r, source := newKeepingRig(t), newRepo(t)
	job := jobFor(source.dir, source.commit("out/f", "1"), "true")
	r.rebuild(t, job, "")
	job.Running, job.App.Build.Env = r.mustComplete(t).Artifact.Digest, map[string]string{"SOURCE_DATE_EPOCH": "1800000000"}
	for _, path := range []string{"README", "out/f"} {
		job.SHA = source.commit(path, "2")
		r.rebuild(t, job, reusedText+"1")
		if same := r.mustComplete(t).Artifact.Digest == job.Running; same != (path == "README") {
			t.Errorf("after a change to %s, same artifact: %t", path, same)
		}
	}
}

func TestKeptCheckoutIsRelocated(t *testing.T) {
	r, source := newKeepingRig(t), newRepo(t)
	const script = "#!/src/out/python\n"
	plain := []string{"out/a/x/f.pth", "out/b/x/f", "out/c/x/f", "out/d/x/f", "out/e/x/f", "out/plain/f"}
	source.commit(plain[0], "/src/out/lib\n", plain[1], script, plain[2], "", plain[3], "", plain[4], "", plain[5], "", "out/c/x/run", script)
	for _, name := range plain {
		noError(t, os.Chmod(filepath.Join(source.dir, name), 0o644))
	}
	job := jobFor(source.dir, source.commit(), "cd out; chmod +x b/x/f; chmod 700 e; cp c/x/run d/x; cp c/x/run e/x")
	for range 2 {
		r.rebuild(t, job, "5 files referred to the build directory")
	}
}

func TestKeptCheckoutForEachArchitecture(t *testing.T) {
	r, source := newKeepingRig(t), newRepo(t)
	job := jobFor(source.dir, source.commit("out/f", "", "g", ""), "printf $GOARCH >>out/f")
	job.App.Deploy.Architectures = []string{"amd64", "arm64"}
	if got := slices.Sorted(maps.Values(r.rebuild(t, job, reusedText+"1"))); !slices.Equal(got, []string{"", "", "amd64", "arm64"}) {
		t.Errorf("got %q", got)
	}
}

func TestKeptCheckoutWithGitLFS(t *testing.T) {
	needLFS(t)
	r, source := newKeepingRig(t), newRepo(t)
	late := strings.Repeat("x", len(pointerTo(strings.Repeat("x", 100)))) // as long as its pointer
	source.commit(".gitattributes", lfsAttributes, ".lfsconfig", "[lfs]\nfetchexclude = out/b.bin\n", "out/b.bin", pointerTo(late))
	url := lfsServer(t, source, "one", pointerTo("one"), late).URL
	r.open(t) // to trust the server
	url = strings.Replace(url, "//", "//deploy:hunter2@", 1) + "/repo"
	for _, step := range []struct{ path, content, logged, a, b string }{
		{"out/a.bin", "one", "", "one", pointerTo(late)},
		{"out/a.bin", pointerTo("one"), reusedText + "1", pointerTo("one"), pointerTo(late)},
		{"c.bin", late, reusedText + "1", pointerTo("one"), late}, // fetches the excluded file's object
		{"c.bin", late, reusedText + "0", pointerTo("one"), late},
	} {
		job := jobFor(url, source.commit(step.path, pointerTo(step.content)), `test -z "$(git status --porcelain)"`)
		if files := r.rebuild(t, job, step.logged); files["a.bin"] != step.a || files["b.bin"] != step.b {
			t.Fatalf("%q: got %q", step, files)
		}
	}
}

func TestKeptCheckoutsAreDropped(t *testing.T) {
	r, source := newKeepingRig(t), newRepo(t)
	job, s := jobFor(source.dir, source.commit("out/f", "1"), "true"), r.worker.checkouts
	for name, drop := range map[string]func(){
		"deleted":   func() { r.report(t, rpc.WorkerDiskResponse{Deleted: []string{"hello"}}) },
		"recreated": func() { r.report(t, rpc.WorkerDiskResponse{Recreated: map[string]time.Time{"hello": time.Now()}}) },
		"unused":    func() { s.idle[0].used = time.Now().Add(-2 * keptUnusedFor) },
		"too large": func() { s.idle[0].bytes = s.maxBytes + 1 },
		"full disk": func() { s.minFree = 1 << 60 },
		"restart":   func() { r.start(t)() },
	} {
		s.minFree = 0
		r.rebuild(t, job, "")
		before := r.count(t, checkoutsDir)
		drop()
		noError(t, r.worker.clean(t.Context()))
		if after := r.count(t, checkoutsDir); before != 1 || after+len(s.idle) != 0 {
			t.Fatalf("%s: %d checkouts, then %d with %d records", name, before, after, len(s.idle))
		}
	}
	s.minFree = 0
	r.rebuild(t, job, "")
	for _, change := range []func(){
		func() { job.App.Name = "other" },
		func() { job.App.DeletedAt = time.Now() },
		func() { job.App.Source.Git = "file://" + source.dir },
		func() { job.App.Build.Env = map[string]string{"GIT_LFS_SKIP_SMUDGE": "1"} },
	} {
		change()
		r.rebuild(t, job, "")
		r.rebuild(t, job, reusedText+"0")
	}
	r = newRig(t, SandboxOff)
	r.rebuild(t, job, "")
	r.rebuild(t, job, "")
}
