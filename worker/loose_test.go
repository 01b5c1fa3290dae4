package worker

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"
)

func TestFreshCommitsOnThisDiskAreCopiedAndOthersFetched(t *testing.T) {
	repo := newRepo(t)
	r := newRig(t, SandboxOff)
	r.open(t)
	check := func(sha, want string, wantPacks int) {
		t.Helper()
		dir, err := checkoutOf(t, r, repo.dir, sha)
		if err != nil {
			t.Fatal(err)
		}
		mirror := filepath.Join(r.worker.mirrors.dir, mirrorName(repo.dir, sha))
		packs, err := filepath.Glob(filepath.Join(mirror, "objects", "pack", "*.pack"))
		if got := content(t, dir, "f"); err != nil || got != want || len(packs) != wantPacks {
			t.Fatalf("%q from %d packs, want %q from %d: %v", got, len(packs), want, wantPacks, err)
		}
		repo.git("--git-dir="+mirror, "fsck", "--full")
	}
	repo.commit("f", "parent")
	check(repo.commit("f", "fresh"), "fresh", 0)

	repo.commit("f", "packed")
	repo.git("repack", "-adq")
	check(repo.commit("f", "partly packed"), "partly packed", 1)
	check(repo.commit("f", "fresh again"), "fresh again", 1)

	files := []string{"f", "many"}
	for i := range maxLooseObjects {
		files = append(files, strconv.Itoa(i), strconv.Itoa(i))
	}
	check(repo.commit(files...), "many", 2)
}

func TestOnlyReadOnlyObjectsAreLinked(t *testing.T) {
	const id = "abcdef"
	for mode, want := range map[os.FileMode]bool{0o444: true, 0o666: false, 0o400: false} {
		from, to := t.TempDir(), t.TempDir()
		path := loosePath(from, id)
		err := errors.Join(os.Mkdir(filepath.Dir(path), 0o755), os.WriteFile(path, nil, mode), os.Chmod(path, mode), copyObject(from, to, id))
		source, sourceErr := os.Stat(path)
		target, targetErr := os.Stat(loosePath(to, id))
		if err := errors.Join(err, sourceErr, targetErr); err != nil || os.SameFile(source, target) != want {
			t.Errorf("mode %o: want linked = %v: %v", mode, want, err)
		}
	}
}

func TestTheBuildCommandIsTimed(t *testing.T) {
	repo := newRepo(t)
	job := jobFor(repo.dir, repo.commit("f", "x"), "sleep 0.2; mkdir out; cp f out")
	if done := build(t, SandboxOff, job).mustComplete(t); done.CommandMS < 200 {
		t.Errorf("a command that sleeps for 200 ms took %d", done.CommandMS)
	}
}
