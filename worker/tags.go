package worker

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/builds/buildinputs"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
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
