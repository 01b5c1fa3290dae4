package worker

import (
	"context"
	"errors"
	"fmt"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// lateError ends the build of a commit whose push notification arrived after that of a newer commit.
type lateError struct{ id, newer, branch string }

func (e *lateError) Error() string {
	return fmt.Sprintf("%s has moved on from commit %s: the newer commit %s was deployed first", e.branch, e.id, e.newer)
}

// notOnBranchError reports that a pushed commit is not on its branch. The git host's answer may be stale, or the branch was
// moved since.
type notOnBranchError struct{ id, branch, repo, head string }

func (e *notOnBranchError) Error() string {
	return fmt.Sprintf("commit %s is not on %s of %s, which is at %s", e.id, e.branch, starling.MaskURLs(e.repo), e.head)
}

// inTime returns a *lateError if a commit in job.Told is newer than the job's commit on the job's branch. If that
// cannot be determined, the commit is built as requested.
func (c *checkout) inTime(ctx context.Context, job *rpc.Job) error {
	if len(job.Told) == 0 || c.id == "" {
		return nil
	}
	ctx, cancel := limitGit(ctx)
	defer cancel()
	branch := "HEAD"
	if b := job.App.Source.BranchName(); b != "" {
		branch = "refs/heads/" + b
	}
	newer := ""
	err := c.retryTransient(ctx, c.out, func() error {
		newer = ""
		head, err := c.resolve(ctx, c.repo, branch, c.out)
		if err != nil || head == c.id {
			return err
		}
		return c.use(ctx, c.repo, c.id, func(mirror string) error {
			for _, id := range []string{c.id, head} {
				if c.has(ctx, mirror, id) {
					continue
				}
				if _, err := c.fetch(ctx, mirror, c.repo, id); err != nil {
					return err
				}
			}
			latest := c.id
			for _, id := range job.Told {
				if c.follows(ctx, mirror, head, latest, id) {
					latest = id
				}
			}
			if latest == c.id {
				return nil
			}
			newer = latest
			if !c.contains(ctx, mirror, head, c.id) {
				return &notOnBranchError{c.id, branch, c.repo, head}
			}
			return nil
		})
	})
	missing, isMissing := errors.AsType[*missingError](err)
	switch _, aside := errors.AsType[*notOnBranchError](err); {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case isMissing && missing.id == c.id:
		return err
	case newer != "" && (err == nil || aside):
		return &lateError{c.id, newer, branch}
	case err != nil:
		c.out.printf("cannot tell whether %s has moved on: %v", branch, err)
	}
	return nil
}

// follows reports whether commit b is newer than commit a on the branch at head. A commit that is no longer on the
// branch counts as older than any that is.
func (m *mirrors) follows(ctx context.Context, mirror, head, a, b string) bool {
	return a != b && m.contains(ctx, mirror, head, b) && (!m.contains(ctx, mirror, head, a) || m.contains(ctx, mirror, b, a))
}

// contains reports whether earlier is id or one of its ancestors. It returns false if the mirror lacks either.
func (m *mirrors) contains(ctx context.Context, mirror, id, earlier string) bool {
	_, err := m.git.run(ctx, mirror, nil, "merge-base", "--is-ancestor", earlier, id)
	return err == nil
}
