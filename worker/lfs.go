package worker

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Git LFS commits a pointer in place of a large file; git-lfs fetches the file itself.
const (
	lfsDir          = "lfs" // subdirectory of a mirror for fetched LFS objects
	lfsUnusedFor    = 7 * 24 * time.Hour
	maxPointerBytes = 1024 // github.com/git-lfs/git-lfs/blob/main/docs/spec.md
)

var pointerRE = lazyregexp.New(`^version https?://[^\n]*/spec/[^\n]*\n(?:[^\n]*\n)*?oid sha256:([0-9a-f]{64})\nsize ([0-9]+)\n`)

// pointer is a parsed Git LFS pointer file.
type pointer struct {
	name string // in its repository
	oid  string
	size int64
}

// stored is where git-lfs keeps the file.
func (p *pointer) stored(mirror string) string {
	return filepath.Join(mirror, lfsDir, "objects", p.oid[:2], p.oid[2:4], p.oid)
}

// isFetched reports whether the mirror has the object. It verifies the hash to detect disk corruption.
func (p *pointer) isFetched(mirror string) bool {
	f, err := os.Open(p.stored(mirror))
	if err != nil {
		return false
	}
	defer f.Close()
	sum := sha256.New()
	n, err := io.Copy(sum, f)
	return err == nil && n == p.size && hex.EncodeToString(sum.Sum(nil)) == p.oid
}

// unfetched returns those of files that are still to be fetched.
func unfetched(mirror string, files []pointer) []pointer {
	return slices.DeleteFunc(slices.Clone(files), func(f pointer) bool { return f.isFetched(mirror) })
}

// fillLFS replaces the pointer files that .gitattributes assigns to Git LFS with their content.
func (c *checkout) fillLFS(ctx context.Context, t *worktree, p *part) (err error) {
	root, err := os.OpenRoot(t.dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, root.Close()) }()
	var found, retained []pointer
	err = t.list(ctx, func(name string) {
		if at, ok := t.kept.retainedLFS(name); ok {
			retained = append(retained, at)
		} else if at, ok := readPointer(root, name); ok {
			found = append(found, at)
		}
	}, "ls-files", "-z", ":(attr:filter=lfs)")
	if err != nil || len(found)+len(retained) == 0 {
		return err
	}
	if c.noLFS {
		c.out.printf("left as Git LFS pointers because of GIT_LFS_SKIP_SMUDGE: %s", namesOf(p, found))
		return nil
	}
	if missing := unfetched(t.mirror, found); len(missing) > 0 {
		left, err := c.fetchLFS(ctx, t, p, missing)
		if err != nil {
			return err
		}
		found = slices.DeleteFunc(found, func(f pointer) bool { return slices.Contains(left, f) })
	}
	if err := place(root, t, found); err != nil {
		return fmt.Errorf("check out Git LFS files: %w", err)
	}
	var names strings.Builder
	t.lfs = slices.Concat(found, retained)
	now := time.Now()
	for _, f := range t.lfs {
		if err := os.Chtimes(f.stored(t.mirror), now, now); ignoreMissing(err) != nil { // for pruneLFS
			return err
		}
		names.WriteString(f.name + "\x00")
	}
	// The files now differ from the index, so git would report the checkout as dirty.
	_, err = c.git.call(ctx, gitCall{repo: t.mirror, dir: t.dir, env: t.env(), input: strings.NewReader(names.String())},
		"update-index", "--assume-unchanged", "-z", "--stdin")
	return errors.Join(err, pruneLFS(t.mirror))
}

func namesOf(p *part, files []pointer) string {
	names := make([]string, len(files))
	for i := range files {
		names[i] = path.Join(p.path, files[i].name)
	}
	return listed(names)
}

// readPointer parses a pointer file. It returns false for other files, such as those committed without Git LFS.
func readPointer(root *os.Root, name string) (pointer, bool) {
	info, err := root.Lstat(name)
	if err != nil || !info.Mode().IsRegular() || info.Size() > maxPointerBytes {
		return pointer{}, false
	}
	b, err := root.ReadFile(name)
	if err != nil {
		return pointer{}, false
	}
	said := pointerRE().FindSubmatch(b)
	if said == nil {
		return pointer{}, false
	}
	size, err := strconv.ParseInt(string(said[2]), 10, 64)
	return pointer{name: name, oid: string(said[1]), size: size}, err == nil
}

// fetchLFS fetches missing LFS objects into the mirror, and returns those that .lfsconfig excludes. git-lfs gets a
// temporary git directory, because it writes to the configuration, including URLs.
func (c *checkout) fetchLFS(ctx context.Context, t *worktree, p *part, missing []pointer) (left []pointer, err error) {
	if _, err := exec.LookPath("git-lfs"); err != nil {
		return nil, fmt.Errorf("%d files are in Git LFS (%s), but git-lfs is not installed on this worker: install it there (Debian: apt-get install git-lfs), "+
			"or set GIT_LFS_SKIP_SMUDGE = \"1\" in build.env to build with the pointers", len(missing), namesOf(p, missing))
	}
	var bytes int64
	for i := range missing {
		bytes += missing[i].size
		// git-lfs would not fetch an object again if a damaged copy exists.
		if err := os.Remove(missing[i].stored(t.mirror)); ignoreMissing(err) != nil {
			return nil, err
		}
	}
	c.out.printf("fetching %d Git LFS files, %d MB", len(missing), bytes>>20)
	excluded, err := c.checkLFSConfig(ctx, t)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(c.ws.dir, "lfs-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, removeTree(dir)) }()
	if err := makeGitDir(dir, t.commit, filepath.Join(t.mirror, "objects"), publicURL(t.repo), nil); err != nil {
		return nil, err
	}
	env := append(t.env(), "GIT_LFS_SKIP_SMUDGE=")
	if _, err := c.git.call(ctx, gitCall{repo: dir, env: env}, "config", "lfs.storage", filepath.Join(t.mirror, lfsDir)); err != nil {
		return nil, err
	}
	_, err = c.git.call(ctx, gitCall{repo: dir, dir: t.dir, url: t.repo, env: env, settings: []gitSetting{lfsRemote(t.repo)}}, "lfs", "fetch", "origin", t.commit)
	left = unfetched(t.mirror, missing)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%d Git LFS files could not be fetched (%s): %w%s", len(left), namesOf(p, left), err, accessHint(err))
	case len(left) > 0 && !excluded:
		return nil, fmt.Errorf("%d Git LFS files are missing from the LFS server (%s): upload them with git lfs push --all", len(left), namesOf(p, left))
	case len(left) > 0:
		c.out.printf("left as Git LFS pointers because of .lfsconfig: %s", namesOf(p, left))
	}
	return left, nil
}

// checkLFSConfig validates the URLs in .lfsconfig like repository URLs, and reports whether it excludes files.
func (c *checkout) checkLFSConfig(ctx context.Context, t *worktree) (excludes bool, err error) {
	if _, err := os.Lstat(filepath.Join(t.dir, ".lfsconfig")); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	var refused error
	err = t.list(ctx, func(entry string) {
		key, value, _ := strings.Cut(entry, "\n")
		switch {
		case strings.HasSuffix(key, "url"):
			if err := checkRepoURL(value, c.git.fileRepos); err != nil {
				refused = fmt.Errorf(".lfsconfig: %s: %w", starling.MaskURLs(key), err)
			}
		case key == "lfs.fetchexclude", key == "lfs.fetchinclude":
			excludes = true
		}
	}, "config", "--list", "-z", "--file", ".lfsconfig")
	return excludes, errors.Join(refused, err)
}

// place copies fetched files over their pointers, which keep their modes.
func place(root *os.Root, t *worktree, files []pointer) error {
	for i := range files {
		from, err := os.Open(files[i].stored(t.mirror))
		if err != nil {
			return err
		}
		to, err := root.OpenFile(files[i].name, os.O_WRONLY|os.O_TRUNC, 0)
		if err == nil {
			_, err = io.Copy(to, from) // shares the blocks where the file system can
			err = errors.Join(err, to.Close())
		}
		if err := errors.Join(err, from.Close()); err != nil {
			return fmt.Errorf("%s: %w", files[i].name, err)
		}
	}
	return nil
}

// pruneLFS removes the objects that no build has used for lfsUnusedFor.
func pruneLFS(mirror string) error {
	return filepath.WalkDir(filepath.Join(mirror, lfsDir, "objects"), func(p string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return ignoreMissing(err)
		}
		info, err := d.Info()
		if err != nil || time.Since(info.ModTime()) < lfsUnusedFor {
			return ignoreMissing(err)
		}
		return os.Remove(p)
	})
}
