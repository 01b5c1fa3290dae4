package build

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/buildinputs"
	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// tagsOf lists a mirror's tags in the history of a commit.
func (m *mirrors) tagsOf(ctx context.Context, mirror, sha string) (tags []buildinputs.Tag, err error) {
	list := &records{f: func(record string) {
		if f := strings.Fields(record); len(f) >= 2 {
			tags = append(tags, buildinputs.Tag{Name: f[0], Object: f[1], Exact: slices.Contains(f[1:], sha)})
		}
	}}
	_, err = m.git.call(ctx, gitCall{repo: mirror, output: list},
		"for-each-ref", "--merged="+sha, "--format=%(refname) %(objectname) %(*objectname)%00", "refs/tags")
	return tags, err
}

// currentTags asks the git host for the tags in the history of a commit.
func (w *Worker) currentTags(ctx context.Context, q *rpc.Look) (digest string, err error) {
	m, repo, sha := w.mirrors.forBuild(q.App), q.Git, q.SHAs[0]
	if err := errors.Join(starling.CheckSHA(sha), checkRepoURL(repo, w.cfg.AllowFileRepos)); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, tagsWithin)
	defer cancel()
	err = m.use(ctx, repo, sha, func(mirror string) error {
		if _, err := m.ensure(ctx, mirror, repo, sha); err != nil {
			return err
		}
		if err := m.fetchTags(ctx, mirror, repo); err != nil {
			return err
		}
		tags, err := m.tagsOf(ctx, mirror, sha)
		digest = string(buildinputs.DigestTags(tags))
		return err
	})
	return digest, err
}

// watchTags observes the one file that holds a checkout's tags. Call the result once: it reports whether any process has
// opened that file. If inotify is unavailable it reports true, which can only cause an extra build.
func (w *Worker) watchTags(ws workspace) (wereRead func() bool) {
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		w.log.Debug("cannot watch a checkout's tags", "err", err)
		return func() bool { return true }
	}
	_, watchErr := unix.InotifyAddWatch(fd, filepath.Join(ws.src(), ".git", "packed-refs"), unix.IN_OPEN|unix.IN_ONESHOT)
	return func() bool {
		_, readErr := unix.Read(fd, make([]byte, unix.SizeofInotifyEvent+unix.NAME_MAX+1))
		if err := errors.Join(watchErr, unix.Close(fd)); err != nil {
			w.log.Debug("cannot watch a checkout's tags", "err", err)
			return true
		}
		return !errors.Is(readErr, unix.EAGAIN)
	}
}
