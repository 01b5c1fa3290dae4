package worker

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// Each checkout has a small .git, for builds that query git for their version. The objects are hard links to the
// mirror's in a per-build directory, so neither a later build nor the janitor can remove them. In the sandbox that
// directory is read-only and contains only this app's repositories.
const (
	inObjects = "/git-objects"
	// markerFile marks a generated .git, so that it is recognized even if the build copies it.
	markerFile = "starling"
	markerText = "Made for one build. Its objects are gone when the build has ended, so no artifact holds it.\n"
)

// objects returns the directory for the hard-linked git objects of a build.
func (w workspace) objects() string { return w.dir + "-git" }

const checkoutConfig = `[core]
	repositoryformatversion = %d
	filemode = true
	bare = false
	checkStat = minimal
	trustctime = false
[gc]
	auto = 0
[submodule]
	active = .
[filter "lfs"]
	clean =
	smudge =
	process =
	required = false
`

// lend completes a worktree's .git with HEAD, the tags and links to the objects.
func (c *checkout) lend(ctx context.Context, t *worktree) error {
	c.mu.Lock()
	c.parts++
	name := fmt.Sprint(c.parts)
	c.mu.Unlock()
	if err := linkObjects(filepath.Join(t.mirror, "objects"), filepath.Join(c.ws.objects(), name)); err != nil {
		return fmt.Errorf("checkout: sharing git objects: %w", err)
	}
	tags, err := c.packedTags(ctx, t.mirror)
	if err != nil {
		return fmt.Errorf("checkout: %w", err)
	}
	if err := makeGitDir(t.gitDir(), t.commit, path.Join(c.visible, name), publicURL(t.repo), tags); err != nil {
		return fmt.Errorf("checkout: %w", err)
	}
	return os.WriteFile(filepath.Join(t.gitDir(), markerFile), []byte(markerText), 0o644)
}

// makeGitDir writes what makes dir a repository at a commit, whose objects are elsewhere.
func makeGitDir(dir, commit, objects, remote string, packedRefs []byte) error {
	for _, d := range []string{"objects/info", "objects/pack", "refs/heads", "refs/tags"} {
		if err := os.MkdirAll(filepath.Join(dir, d), 0o755); err != nil {
			return err
		}
	}
	config := fmt.Sprintf(checkoutConfig, 0)
	if objectFormat(commit) != "sha1" {
		config = fmt.Sprintf(checkoutConfig, 1) + "[extensions]\n\tobjectFormat = " + objectFormat(commit) + "\n"
	}
	if remote != "" {
		config += fmt.Sprintf("[remote \"origin\"]\n\turl = %q\n\tfetch = +refs/heads/*:refs/remotes/origin/*\n", remote)
	}
	for name, text := range map[string]string{
		"HEAD": commit + "\n", "config": config, "objects/info/alternates": objects + "\n", "packed-refs": string(packedRefs),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// publicURL returns a repository's URL without anything that may be a secret.
func publicURL(repo string) string {
	u, err := url.Parse(repo)
	if err != nil || u.Scheme == "" {
		return repo // a path, or ssh's short form
	}
	if u.Scheme != "ssh" {
		u.User = nil
	} else if u.User != nil {
		u.User = url.User(u.User.Username())
	}
	u.RawQuery, u.Fragment = "", ""
	return u.String()
}

// packedTags returns the mirror's tags as a file packed-refs (gitrepository-layout(5)).
func (m *mirrors) packedTags(ctx context.Context, mirror string) ([]byte, error) {
	if _, err := m.git.run(ctx, mirror, nil, "pack-refs", "--all"); err != nil {
		return nil, err
	}
	f, err := os.Open(filepath.Join(mirror, "packed-refs"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	var out bytes.Buffer
	taken := true // whether to keep the line: true for the header, then decided per ref
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		line := lines.Text()
		if _, ref, ok := strings.Cut(line, " "); ok && line[0] != '#' {
			taken = strings.HasPrefix(ref, "refs/tags/")
		}
		if taken { // includes a tag's peeled "^id" line
			out.WriteString(line + "\n")
		}
	}
	return out.Bytes(), lines.Err()
}

// linkObjects links a repository's objects into a new directory.
func linkObjects(from, to string) error {
	return filepath.WalkDir(from, func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(from, p)
		if err != nil {
			return err
		}
		target := filepath.Join(to, rel)
		switch {
		case d.IsDir():
			return os.MkdirAll(target, 0o755)
		case !d.Type().IsRegular() || strings.HasPrefix(d.Name(), "tmp_"):
			return nil
		}
		err = os.Link(p, target)
		if errors.Is(err, unix.EXDEV) || errors.Is(err, unix.EPERM) || errors.Is(err, unix.EMLINK) {
			return copyFile(p, target) // mirrors on another disk, or a file system without links
		}
		return err
	})
}

func copyFile(from, to string) (err error) {
	src, err := os.Open(from)
	if err != nil {
		return err
	}
	defer src.Close()
	dst, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dst.Close()) }()
	_, err = io.Copy(dst, src)
	return err
}

// isLent reports whether name in an output is a .git that was made for the build.
func isLent(root *os.Root, name string) bool {
	if path.Base(name) != ".git" {
		return false
	}
	info, err := root.Lstat(path.Join(name, markerFile))
	return err == nil && info.Mode().IsRegular()
}
