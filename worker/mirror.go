package worker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// tagsWithin bounds the look for new tags of a commit that is here already: the build can go
// on without them.
const tagsWithin = 15 * time.Second

// What a mirror has of a repository's refs.
const (
	allBranches = "+refs/heads/*:refs/heads/*"
	allTags     = "+refs/tags/*:refs/tags/*"
)

// mirrors keeps one bare repository per URL. A commit that has been fetched once is never
// fetched again.
type mirrors struct {
	dir   string
	git   *git
	locks *locks
	app   string // see forApp
	// patience is how long a commit that the far side does not have is waited for.
	patience time.Duration
	// outageSpan is how long an unavailable host is waited for.
	outageSpan time.Duration
	// tagged holds the paths of the mirrors whose tags this build has fetched. It is nil outside a build.
	tagged *sync.Map
}

func newMirrors(dir string, g *git) *mirrors {
	return &mirrors{dir: dir, git: g, locks: newLocks(), patience: commitPatience, outageSpan: retry.OutageSpan}
}

// forBuild is forApp for all steps of one build, which then need not fetch the same tags again.
func (m *mirrors) forBuild(app string) *mirrors {
	c := m.forApp(app)
	c.tagged = new(sync.Map)
	return c
}

// mirrorName tells apart URLs and, by the length of an object's id, git's two object formats.
func mirrorName(repo, id string) string {
	return rpc.RepositoryKey(repo) + "-" + objectFormat(id)
}

func objectFormat(id string) string {
	if len(id) == 64 {
		return "sha256"
	}
	return "sha1"
}

// use calls f with the mirror of a repository, locked; id is any object's. A mirror that git
// cannot use, as a power cut may leave it, is made anew, and f called again, once.
func (m *mirrors) use(ctx context.Context, repo, id string, f func(mirror string) error) error {
	name := mirrorName(repo, id)
	unlock, err := m.locks.lock(ctx, name)
	if err != nil {
		return err
	}
	defer unlock()
	if err := m.recordUser(name); err != nil {
		return err
	}
	path := filepath.Join(m.dir, name)
	for attempt := 0; ; attempt++ {
		err := m.open(ctx, path, id)
		if err == nil {
			err = f(path)
		}
		if err == nil || attempt > 0 || ctx.Err() != nil || !looksBroken(err) {
			return err
		}
		if err := removeTree(path); err != nil {
			return fmt.Errorf("replacing the broken mirror of %s: %w", starling.MaskURLs(repo), err)
		}
	}
}

// open makes sure that there is a mirror at path and marks it as used now.
func (m *mirrors) open(ctx context.Context, path, id string) error {
	if _, err := os.Stat(filepath.Join(path, "HEAD")); err != nil {
		if err := removeTree(path); err != nil {
			return fmt.Errorf("mirror: %w", err)
		}
		if err := os.MkdirAll(path, 0o700); err != nil {
			return fmt.Errorf("mirror: %w", err)
		}
		if _, err := m.git.run(ctx, path, nil, "init", "--quiet", "--bare", "--object-format="+objectFormat(id)); err != nil {
			return err
		}
	}
	now := time.Now()
	if err := os.Chtimes(path, now, now); err != nil {
		return fmt.Errorf("mirror: %w", err)
	}
	return nil
}

// commitOf returns the commit that id names, which may be that of an annotated tag; "" if
// the mirror has none.
func (m *mirrors) commitOf(ctx context.Context, path, id string) string {
	out, err := m.git.run(ctx, path, nil, "rev-parse", "--verify", "--quiet", id+"^{commit}")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(out)
}

func (m *mirrors) has(ctx context.Context, path, id string) bool {
	return m.commitOf(ctx, path, id) != ""
}

// missingError says that a repository could be reached and has no such commit.
type missingError struct {
	id, repo string
	said     error
}

func (e *missingError) Error() string {
	return fmt.Sprintf("commit %s is not in %s (fetched all branches and tags): was it pushed? git said: %v", e.id, starling.MaskURLs(e.repo), e.said)
}

func (e *missingError) Unwrap() error { return e.said }

// fetch brings what id names, and returns its commit: by itself and with the tags where the
// far side allows it, else with all branches. One ref per first byte of an id keeps what was
// fetched by itself known to the next negotiation, 256 at most.
func (m *mirrors) fetch(ctx context.Context, path, repo, id string) (string, error) {
	if err := m.copyLoose(ctx, path, repo, id); err != nil {
		return "", err
	}
	oneErr := m.fetchRefs(ctx, path, repo, fmt.Sprintf("+%s:refs/starling/%s", id, id[:2]), allTags)
	commit := m.commitOf(ctx, path, id)
	if commit == "" && errors.Is(oneErr, errStalled) {
		return "", oneErr
	}
	if commit == "" && oneErr != nil && ctx.Err() == nil {
		if err := m.fetchRefs(ctx, path, repo, allBranches, allTags); err != nil {
			return "", err
		}
		commit = m.commitOf(ctx, path, id)
	}
	switch {
	case ctx.Err() != nil:
		return "", fmt.Errorf("fetch from %s: %w", starling.MaskURLs(repo), context.Cause(ctx))
	case commit == "" && oneErr != nil:
		return "", &missingError{id, repo, oneErr}
	case commit == "":
		return "", fmt.Errorf("%s is not a commit of %s", id, starling.MaskURLs(repo))
	}
	return commit, m.tidy(ctx, path)
}

// fetchRefs brings refs, and forgets those that are gone from the far side.
func (m *mirrors) fetchRefs(ctx context.Context, path, repo string, refs ...string) error {
	args := append([]string{"fetch", "--quiet", "--no-tags", "--prune", "--no-write-fetch-head", "--end-of-options", repo}, refs...)
	if _, err := m.git.call(ctx, gitCall{repo: path, url: repo}, args...); err != nil {
		if ctx.Err() != nil {
			return fmt.Errorf("fetch from %s: %w", starling.MaskURLs(repo), context.Cause(ctx))
		}
		return fmt.Errorf("cannot fetch from repository %s: %w%s", starling.MaskURLs(repo), err, accessHint(err))
	}
	if m.tagged != nil && slices.Contains(refs, allTags) {
		m.tagged.Store(path, true)
	}
	return nil
}

// fetchTags asks for the tags of a commit that is here already: it may have got one since.
func (m *mirrors) fetchTags(ctx context.Context, path, repo string) error {
	if m.tagged != nil {
		if _, done := m.tagged.Load(path); done {
			return nil
		}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, tagsWithin, fmt.Errorf("no answer within %s", tagsWithin))
	defer cancel()
	return m.fetchRefs(ctx, path, repo, allTags)
}

// tidy repacks the mirror when many fetches have left many packs.
func (m *mirrors) tidy(ctx context.Context, path string) error {
	if _, err := m.git.run(ctx, path, nil, "gc", "--auto", "--quiet"); err != nil {
		return fmt.Errorf("mirror: %w", err)
	}
	return nil
}

// unlockAll removes the lock files that a git which was killed has left. Call it while
// nobody runs git here.
func (m *mirrors) unlockAll() error {
	return filepath.WalkDir(m.dir, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == "objects" || d.Name() == lfsDir):
			return fs.SkipDir
		case !d.IsDir() && strings.HasSuffix(path, ".lock"):
			return os.Remove(path)
		}
		return nil
	})
}

// looksBroken reports whether git complained of our mirror rather than of the far side.
func looksBroken(err error) bool {
	var g *gitError
	if !errors.As(err, &g) {
		return false
	}
	for line := range strings.SplitSeq(g.said, saidSeparator) {
		if strings.HasPrefix(line, "remote: ") || strings.Contains(line, "askpass") {
			continue // about its own disk, or about a password that nobody gave
		}
		for _, sign := range []string{".lock': File exists", "not a git repository", "corrupt", "bad object",
			"loose object", "unable to read", "missing blob", "missing tree", "bad tree", "invalid sha1 pointer", "index file", "does not match index"} {
			if strings.Contains(line, sign) {
				return true
			}
		}
	}
	return false
}

// accessHint says what to do where the far side wants to know who asks, or ssh whom it asks.
func accessHint(err error) string {
	var g *gitError
	if !errors.As(err, &g) {
		return ""
	}
	const passToken = "pipe USER:TOKEN into `starling app apply FILE --git-credentials -`"
	const untrustedHost = "for a private CA, set http.sslCAInfo in the file that worker.git_config names"
	const needsAccess = "the worker needs access: a credential helper in the .gitconfig of its user, or an ssh key and an ssh URL; or " + passToken
	for _, h := range []struct{ sign, hint string }{
		{"Host key verification failed", "the worker's ssh does not know this host: add its key to the known_hosts of the worker's user"},
		{"Permission denied (", "the worker's user needs an ssh key with read access to this repository"},
		{"could not read Username", needsAccess},
		{"could not read Password", needsAccess},
		{"Authentication failed", "the git host refused the worker's password or token; if it is the app's, " + passToken},
		{"certificate verification failed", untrustedHost},
		{"SSL certificate problem", untrustedHost},
	} {
		if strings.Contains(g.said, h.sign) {
			return " (" + h.hint + ")"
		}
	}
	return ""
}
