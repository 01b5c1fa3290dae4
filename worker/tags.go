package worker

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/builds/buildinputs"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// sameTags reports whether the repository's tags allow a build to be reused.
func (s *selection) sameTags(ctx context.Context, job *rpc.Job, c *candidate, out *buildLog) (bool, error) {
	before := buildinputs.TagsOf(c.statement)
	if before == buildinputs.Unread || !before.WereRead() && job.Ref == "" {
		return true, nil
	}
	if err := s.fetchTags(ctx, s.mirror, s.repo); err != nil {
		out.printf("continuing with the locally known tags: %v", err)
	}
	tags, err := s.tagsOf(ctx, s.mirror, s.sha)
	if err != nil {
		return false, err
	}
	requested := slices.IndexFunc(tags, func(t buildinputs.Tag) bool { return t.Name == job.Ref || t.Name == "refs/tags/"+job.Ref })
	if !before.WereRead() { // only a request for a tag suggests that tags matter
		return requested < 0, nil
	}
	unrelatedPush := job.Pushed && c.SHA != s.sha && c.Artifact == job.Running
	if unrelatedPush && !slices.ContainsFunc(tags, func(t buildinputs.Tag) bool { return t.Exact }) {
		return true, nil // only the push of a tagged commit may restart the app
	}
	if before != buildinputs.DigestTags(tags) {
		out.printf("not reusing the build of commit %.12s: it read the repository's tags, which differ now", c.SHA)
		return false, nil
	}
	return true, nil
}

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
func (w *Worker) currentTags(ctx context.Context, q *rpc.Look) (digest buildinputs.Tags, err error) {
	m, repo, sha := w.mirrors.forBuild(q.App), q.Git, q.SHAs[0]
	if err := errors.Join(starling.CheckSHA(sha), checkRepoURL(repo, w.cfg.AllowFileRepos)); err != nil {
		return digest, err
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
		digest = buildinputs.DigestTags(tags)
		return err
	})
	return digest, err
}

// tagWatch observes whether a build may have read a checkout's tags. Git opens packed-refs to list them, to resolve one,
// and to find that one does not exist. It also opens that file to resolve HEAD, which therefore counts too.
type tagWatch struct {
	fd  int   // of inotify; -1: none
	err error // why the file cannot be watched
}

// watchTags starts to observe a checkout. The caller must call end. It returns nil if an ignore file has removed the tags.
func watchTags(gitDir string) *tagWatch {
	removed := func(name string) bool {
		_, err := os.Lstat(filepath.Join(gitDir, name))
		return errors.Is(err, os.ErrNotExist)
	}
	if removed("refs/tags") && removed("packed-refs") {
		return nil
	}
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		return &tagWatch{-1, err}
	}
	_, err = unix.InotifyAddWatch(fd, filepath.Join(gitDir, "packed-refs"), unix.IN_OPEN|unix.IN_MOVE_SELF|unix.IN_ONESHOT)
	return &tagWatch{fd, err}
}

// end reports whether the tags were read. If they could not be watched, it assumes so and returns the cause.
func (t *tagWatch) end() (wereRead bool, err error) {
	switch {
	case t == nil:
		return false, nil
	case t.fd < 0:
		return true, t.err
	}
	_, err = unix.Read(t.fd, make([]byte, unix.SizeofInotifyEvent+unix.NAME_MAX+1))
	return t.err != nil || !errors.Is(err, unix.EAGAIN), errors.Join(t.err, unix.Close(t.fd))
}
