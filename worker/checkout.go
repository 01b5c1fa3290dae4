package worker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/internal/builds/buildinputs"
)

// Bounds of a checkout.
const (
	maxSubmodules    = 2000
	submodulesAtOnce = 4
)

// source is what to check out.
type source struct {
	repo string
	id   string // ID of a commit or an annotated tag; if empty, ref is resolved
	ref  string
	// Set from the app's build environment, by the variables that git-lfs and GitLab use: see skipsOf.
	noLFS, noSubmodules bool
}

// commit is the commit that a source resolved to.
type commit struct {
	id   string
	at   time.Time
	tags []buildinputs.Tag // not for submodules
}

// part is one repository of a checkout: the app's, or that of a submodule.
type part struct {
	path  string   // relative to the checkout; empty for the app's repository
	repos []string // URLs of one repository, the best first
	id    string
}

func (p *part) wrap(err error) error {
	if err == nil || p.path == "" {
		return err
	}
	return fmt.Errorf("submodule %s: %w", p.path, err)
}

// checkout holds the state of checking out one commit into a workspace.
type checkout struct {
	*mirrors
	source
	ws      workspace
	visible string // where the build sees ws.objects()
	out     *buildLog

	mu    sync.Mutex
	parts int // number of repositories linked into ws.objects()
}

// run writes the files of a commit, its submodules and Git LFS into ws.src(), with a .git that the build can
// query. Its errors can be shown to users and contain no secrets.
func (c *checkout) run(ctx context.Context) (commit, error) {
	id := c.id
	if id == "" {
		limited, cancel := limitGit(ctx)
		defer cancel()
		err := c.retryTransient(limited, c.out, func() (err error) {
			id, err = c.resolve(limited, c.repo, c.ref, c.out)
			return err
		})
		if err != nil {
			return commit{}, err
		}
	}
	first := &part{repos: []string{c.repo}, id: id}
	got, modules, err := c.lay(ctx, first)
	if err != nil {
		return commit{}, err
	}
	for total := 0; len(modules) > 0; { // one level of nesting after the other
		if total += len(modules); total > maxSubmodules {
			return commit{}, fmt.Errorf("more than %d submodules", maxSubmodules)
		}
		if modules, err = c.checkOutSubmodules(ctx, modules); err != nil {
			return commit{}, err
		}
	}
	return got, nil
}

func limitGit(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, gitTimeout, fmt.Errorf("git took longer than %s", gitTimeout))
}

// checkOutSubmodules checks out submodules and returns their nested submodules.
func (c *checkout) checkOutSubmodules(ctx context.Context, modules []*part) (nested []*part, err error) {
	var mu sync.Mutex
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(submodulesAtOnce)
	for _, p := range modules {
		g.Go(func() error {
			_, more, err := c.lay(ctx, p)
			mu.Lock()
			defer mu.Unlock()
			nested = append(nested, more...)
			return p.wrap(err)
		})
	}
	return nested, g.Wait()
}

// lay writes one repository's files and returns its submodules.
func (c *checkout) lay(ctx context.Context, p *part) (got commit, modules []*part, err error) {
	ctx, cancel := limitGit(ctx)
	defer cancel()
	err = c.retryTransient(ctx, c.out, func() error {
		var failed error
		for _, known := range []bool{true, false} { // first try mirrors that have the commit, to avoid the network
			for _, repo := range p.repos {
				err := c.use(ctx, repo, p.id, func(mirror string) (err error) {
					id := c.commitOf(ctx, mirror, p.id)
					if known && id == "" {
						return errNotInMirror
					}
					got, modules, err = c.fill(ctx, mirror, repo, id, p)
					return err
				})
				switch {
				case errors.Is(err, errNotInMirror):
				case err == nil || ctx.Err() != nil:
					return err
				case failed == nil:
					failed = err
				default:
					failed = fmt.Errorf("%w; %w", failed, err)
				}
			}
			if failed != nil {
				break
			}
		}
		return failed
	})
	return got, modules, err
}

// errNotInMirror reports that a mirror lacks the commit, so the next URL or a fetch should be tried.
var errNotInMirror = errors.New("not in the mirror")

// fill writes one repository's files from its mirror, which is locked. id is the commit, or empty if it must be fetched.
func (c *checkout) fill(ctx context.Context, mirror, repo, id string, p *part) (got commit, modules []*part, err error) {
	if got.id = id; got.id == "" {
		if got.id, err = c.fetch(ctx, mirror, repo, p.id); err != nil {
			return got, nil, err
		}
	} else if p.path == "" {
		if err := c.fetchTags(ctx, mirror, repo); err != nil && ctx.Err() == nil {
			c.out.printf("continuing with the locally known tags: %v", err)
		}
	}
	if p.path == "" && got.id != c.id {
		c.out.printf("%s is at %s", cmp.Or(c.ref, "tag "+c.id), got.id)
	}
	dst := filepath.Join(c.ws.src(), filepath.FromSlash(p.path))
	t := &worktree{git: c.git, mirror: mirror, repo: repo, commit: got.id, dir: dst}
	if p.path == "" {
		t.kept = c.ws.kept
	}
	if err := c.writeFiles(ctx, t, p); err != nil {
		return got, nil, err
	}
	out, err := c.git.run(ctx, mirror, nil, "show", "--no-patch", "--format=%ct", got.id)
	if err != nil {
		return got, nil, fmt.Errorf("checkout of %s: %w", got.id, err)
	}
	seconds, err := strconv.ParseInt(strings.TrimSpace(out), 10, 64)
	if err != nil {
		return got, nil, fmt.Errorf("time of commit %s: %w", got.id, err)
	}
	got.at = time.Unix(seconds, 0)
	if p.path == "" {
		if got.tags, err = c.tagsOf(ctx, mirror, got.id); err != nil {
			return got, nil, fmt.Errorf("tags of commit %s: %w", got.id, err)
		}
	}
	if modules, err = c.submodules(ctx, t, p); err != nil {
		return got, nil, err
	}
	return got, modules, c.lend(ctx, t)
}

// worktree is the files of a commit in a directory, whose .git has their index.
type worktree struct {
	git    *git
	mirror string
	repo   string // URL
	commit string
	dir    string
	kept   *keptCheckout // nil: the files are not kept after the build
	lfs    []pointer     // files with Git LFS content; set by fillLFS
}

func (t *worktree) gitDir() string { return filepath.Join(t.dir, ".git") }

// env returns the variables that point git at the worktree and its index.
func (t *worktree) env() []string {
	return []string{"GIT_INDEX_FILE=" + filepath.Join(t.gitDir(), "index"), "GIT_WORK_TREE=" + t.dir}
}

// writeIndex creates a .git that has only the index of the commit.
func (t *worktree) writeIndex(ctx context.Context) error {
	if err := os.Mkdir(t.gitDir(), 0o755); err != nil {
		return err
	}
	_, err := t.git.run(ctx, t.mirror, t.env(), "read-tree", t.commit)
	return err
}

// write replaces everything in the directory with the commit's files.
func (t *worktree) write(ctx context.Context) error {
	if err := emptyDir(t.dir); err != nil {
		return err
	}
	if err := t.writeIndex(ctx); err != nil {
		return err
	}
	_, err := t.git.run(ctx, t.mirror, t.env(), "checkout-index", "--all", "--quiet", "--index")
	return err
}

// list runs git in the worktree and calls f with each NUL-terminated record of its output.
func (t *worktree) list(ctx context.Context, f func(record string), args ...string) error {
	_, err := t.git.call(ctx, gitCall{repo: t.mirror, dir: t.dir, env: t.env(), output: &records{f: f}}, args...)
	return err
}

// records is a writer that calls f with each NUL-terminated record.
type records struct {
	f    func(string)
	rest []byte
}

func (w *records) Write(p []byte) (int, error) {
	w.rest = append(w.rest, p...)
	for {
		record, rest, ok := bytes.Cut(w.rest, []byte{0})
		if !ok {
			return len(p), nil
		}
		w.f(string(record))
		w.rest = rest
	}
}

// skipsOf reports whether a build's environment disables Git LFS or submodules.
func skipsOf(env map[string]string) (noLFS, noSubmodules bool) {
	skip, err := strconv.ParseBool(env["GIT_LFS_SKIP_SMUDGE"])
	return err == nil && skip, env["GIT_SUBMODULE_STRATEGY"] == "none"
}
