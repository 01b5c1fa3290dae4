package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/builds/buildinputs"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds of repository queries (rpc.Look).
const (
	maxConcurrentQueries = 4
	queryLockTimeout     = 10 * time.Second // wait for another query of the same repository
	queryTimeout         = 2 * time.Minute  // timeout of a query, during which builds of the repository wait
	listRefsTimeout      = 15 * time.Second // timeout for listing branches and tags
	imageQueryTimeout    = 15 * time.Second // less than the leader waits
	maxListBytes         = 8 << 20          // git output beyond this is dropped
	maxLookFetches       = 3                // fetches of missing commits; each also fetches the ancestors
)

// LookLeader is what a worker needs of the leader of its region to answer questions about repositories; *rpc.Client
// satisfies it.
type LookLeader interface {
	LookLease(ctx context.Context, wait time.Duration) (*rpc.Look, error)
	LookEnd(ctx context.Context, id string, r rpc.LookResult) error
}

// looks answers repository queries until ctx ends. They do not queue behind builds, because a user is waiting.
func (w *Worker) looks(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	room := make(chan struct{}, maxConcurrentQueries)
	b := retry.Backoff{Min: 100 * time.Millisecond, Max: hookLeasePause}
	for ctx.Err() == nil {
		room <- struct{}{}
		began := time.Now()
		poll, cancel := context.WithTimeout(ctx, leaseWait+callTimeout)
		q, err := w.cfg.Looks.LookLease(poll, leaseWait)
		cancel()
		if err == nil && q != nil {
			b.Reset()
			running.Go(func() { w.answerLook(ctx, q); <-room })
			continue
		}
		<-room
		if err != nil {
			w.log.Debug("cannot lease looks at repositories", "err", err) // the lease loop for builds logs this at a higher level
		}
		if time.Since(began) >= time.Second {
			b.Reset()
		}
		if b.Wait(ctx) != nil {
			return
		}
	}
}

func (w *Worker) answerLook(ctx context.Context, q *rpc.Look) {
	var result rpc.LookResult
	var err error
	switch {
	case q.Image != nil:
		result.Image, err = w.inspectImage(ctx, q.Image)
	case len(q.Compare) > 0:
		result.OutOfOrder, err = w.compareCommits(ctx, q)
	case q.Diff && len(q.SHAs) == 1:
		result.Diff, err = w.diffCommits(ctx, q)
	case q.Tags && len(q.SHAs) == 1:
		var tags buildinputs.Tags
		tags, err = w.currentTags(ctx, q)
		result.TagsDigest = string(tags)
	default:
		result.Repository, err = w.look(ctx, q)
		result.Repository = result.Plain()
	}
	if err != nil {
		result.Problem = err.Error()
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := w.cfg.Looks.LookEnd(ctx, q.ID, result); err != nil {
		w.log.Debug("cannot tell what a repository has", "err", err)
	}
}

// beginQuery waits for the repository's turn, so that a slow one does not occupy every query slot, and limits the query's time.
func (w *Worker) beginQuery(ctx context.Context, repo string) (_ context.Context, end func(), _ error) {
	if err := checkRepoURL(repo, w.cfg.AllowFileRepos); err != nil {
		return nil, nil, err
	}
	turn, done := context.WithTimeoutCause(ctx, queryLockTimeout, errors.New("the worker is still fetching from the repository: try again"))
	defer done()
	unlock, err := w.mirrors.locks.lock(turn, "look at "+repo)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, queryTimeout, fmt.Errorf("git took longer than %s", queryTimeout))
	return ctx, func() { cancel(); unlock() }, nil
}

func (w *Worker) look(ctx context.Context, q *rpc.Look) (found starling.Repository, err error) {
	ctx, end, err := w.beginQuery(ctx, q.Git)
	if err != nil {
		return found, err
	}
	defer end()
	if len(q.SHAs) == 0 {
		return w.mirrors.forApp(q.App).browse(ctx, q.Git, q.Ref)
	}
	found.Commits, err = w.mirrors.forApp(q.App).subjects(ctx, q.Git, q.SHAs)
	return found, err
}

// browse lists a repository's branches and tags as they are now, and the newest commits of a ref.
func (m *mirrors) browse(ctx context.Context, repo, ref string) (starling.Repository, error) {
	found, err := m.refs(ctx, repo)
	if err != nil {
		return found, err
	}
	found.Ref = cmp.Or(ref, found.Ref, "HEAD")
	id, err := m.resolve(ctx, repo, found.Ref, newBuildLog())
	if err != nil {
		return found, err
	}
	err = m.use(ctx, repo, id, func(mirror string) (err error) {
		if !m.has(ctx, mirror, id) {
			if _, err := m.fetch(ctx, mirror, repo, id); err != nil {
				return err
			}
		}
		found.Commits, err = m.commits(ctx, mirror, "--first-parent", "--max-count="+strconv.Itoa(starling.MaxListedCommits), id)
		return err
	})
	return found, err
}

// refs asks for the branches and tags, and the default branch as Ref.
func (m *mirrors) refs(ctx context.Context, repo string) (found starling.Repository, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, listRefsTimeout, fmt.Errorf("no answer within %s", listRefsTimeout))
	defer cancel()
	var said prefixBuffer
	call := gitCall{dir: m.dir, url: repo, env: []string{"GIT_CEILING_DIRECTORIES=" + m.dir}, output: &said}
	if _, err := m.git.call(ctx, call, "ls-remote", "--quiet", "--symref", "--sort=version:refname", "--end-of-options", repo, "HEAD", "refs/heads/*", "refs/tags/*"); err != nil {
		return found, fmt.Errorf("cannot list the branches of repository %s: %w%s", starling.MaskURLs(repo), err, accessHint(err))
	}
	for line := range strings.Lines(said.lines()) {
		id, name, _ := strings.Cut(strings.TrimSpace(line), "\t")
		if target, symbolic := strings.CutPrefix(id, "ref: "); symbolic {
			if name == "HEAD" {
				found.Ref = target
			}
		} else if branch, ok := strings.CutPrefix(name, "refs/heads/"); ok {
			found.Branches = append(found.Branches, branch)
		} else if tag, ok := strings.CutPrefix(name, "refs/tags/"); ok && !strings.HasSuffix(tag, "^{}") {
			found.Tags = append(found.Tags, tag)
		}
	}
	slices.Reverse(found.Tags)
	return found, nil
}

// subjects returns those of the commits that the repository has. It fails only if it finds none.
func (m *mirrors) subjects(ctx context.Context, repo string, shas []string) (found []starling.Commit, err error) {
	for _, sha := range shas {
		if err := starling.CheckSHA(sha); err != nil {
			return nil, err
		}
	}
	err = m.use(ctx, repo, shas[0], func(mirror string) (err error) {
		var failed error
		missing := slices.Clone(shas)
		for fetches := 0; ; fetches++ {
			if found, err = m.commits(ctx, mirror, append([]string{"--no-walk", "--ignore-missing"}, shas...)...); err != nil {
				return err
			}
			for _, c := range found {
				missing = slices.DeleteFunc(missing, func(sha string) bool { return sha == c.SHA })
			}
			if len(missing) == 0 || fetches == maxLookFetches {
				return failed
			}
			_, failed = m.fetch(ctx, mirror, repo, missing[0])
			missing = missing[1:]
		}
	})
	if len(found) > 0 {
		return found, nil
	}
	return nil, err
}

// commits lists the commits that args choose, with their full ids.
func (m *mirrors) commits(ctx context.Context, mirror string, args ...string) ([]starling.Commit, error) {
	var said prefixBuffer
	_, err := m.git.call(ctx, gitCall{repo: mirror, output: &said}, slices.Concat([]string{"log", "--no-color", "--no-abbrev", commitFormat}, args, []string{"--"})...)
	return parseCommits(said.lines()), err
}

// prefixBuffer is a writer that keeps the first maxListBytes.
type prefixBuffer struct{ b strings.Builder }

func (w *prefixBuffer) Write(p []byte) (int, error) {
	w.b.Write(p[:min(len(p), maxListBytes-w.b.Len())])
	return len(p), nil
}

// lines returns the output up to the last complete line.
func (w *prefixBuffer) lines() string {
	s := w.b.String()
	return s[:strings.LastIndexByte(s, '\n')+1]
}
