package worker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// commitPatience is how long a build waits for a missing commit. A push notification may arrive before all servers of
// the git host have the commit.
const commitPatience = 45 * time.Second

const maxRefBytes = 250

var (
	shortIDRE = lazyregexp.New(`^[0-9a-f]{4,63}$`)
	// badRefRE matches names that git rejects (git-check-ref-format) or parses as a revision expression.
	badRefRE = regexp.MustCompile(`^[-/.]|[\x00-\x20\x7f~^:?*\[\\]|\.\.|@\{|//|[/.]$`)
)

func checkRef(ref string) error {
	if ref == "" || len(ref) > maxRefBytes || badRefRE.MatchString(ref) {
		return starling.Invalidf("ref", "%.80q: want a tag, a branch or a commit ID", ref)
	}
	return nil
}

// resolve returns the ID that ref currently names in a repository. ref is a branch, a tag or a commit ID, which may be
// abbreviated. If a tag and a branch have the same name, resolve prefers the tag, as git does, and logs that.
func (m *mirrors) resolve(ctx context.Context, repo, ref string, out *buildLog) (string, error) {
	if err := checkRef(ref); err != nil {
		return "", err
	}
	if starling.CheckSHA(ref) == nil {
		return ref, nil
	}
	names := []string{ref}
	if ref != "HEAD" && !strings.HasPrefix(ref, "refs/") {
		names = []string{"refs/" + ref, "refs/tags/" + ref, "refs/heads/" + ref} // gitrevisions(7)
	}
	args := append([]string{"ls-remote", "--quiet", "--end-of-options", repo, "HEAD"}, names...)
	said, err := m.git.call(ctx, gitCall{dir: m.dir, url: repo, env: []string{"GIT_CEILING_DIRECTORIES=" + m.dir}}, args...)
	if err != nil {
		return "", fmt.Errorf("cannot query repository %s for %s: %w%s", starling.MaskURLs(repo), ref, err, accessHint(err))
	}
	at, anyID := make(map[string]string), strings.Repeat("0", 40) // assume SHA-1 if the repository lists no ref
	for line := range strings.Lines(said) {
		if id, name, ok := strings.Cut(strings.TrimSpace(line), "\t"); ok && starling.CheckSHA(id) == nil {
			at[name], anyID = id, id
		}
	}
	id := ""
	for _, name := range names {
		switch {
		case at[name] == "":
		case id == "":
			id = at[name]
		default:
			out.printf("%s is both a tag and a branch: using the tag, as git does; the branch is %s", ref, name)
		}
	}
	switch {
	case id != "":
		return id, nil
	case shortIDRE().MatchString(ref):
		return m.resolveShort(ctx, repo, ref, anyID)
	}
	return "", fmt.Errorf("%s has no branch or tag named %s", starling.MaskURLs(repo), ref)
}

// resolveShort finds the only commit whose ID starts with short. anyID is any ID in the repository's object format.
func (m *mirrors) resolveShort(ctx context.Context, repo, short, anyID string) (id string, err error) {
	err = m.use(ctx, repo, anyID, func(mirror string) error {
		if err := m.fetchRefs(ctx, mirror, repo, allBranches, allTags); err != nil {
			return err
		}
		found, err := m.git.run(ctx, mirror, nil, "rev-parse", "--disambiguate="+short)
		if err != nil {
			return err
		}
		var kinds bytes.Buffer // of maxGitOutputBytes at most, as found is
		_, err = m.git.call(ctx, gitCall{repo: mirror, input: strings.NewReader(found), output: &kinds}, "cat-file", "--batch-check=%(objecttype) %(objectname)")
		if err != nil {
			return err
		}
		byKind := make(map[string][]string)
		for line := range strings.Lines(kinds.String()) {
			kind, id, _ := strings.Cut(strings.TrimSpace(line), " ")
			byKind[kind] = append(byKind[kind], id)
		}
		all := byKind["commit"]
		if len(all) == 0 {
			all = byKind["tag"] // an annotated tag has an id too
		}
		switch len(all) {
		case 0:
			return fmt.Errorf("%s has no branch or tag named %s, and no commit with that prefix", starling.MaskURLs(repo), short)
		case 1:
			id = all[0]
			return nil
		}
		return fmt.Errorf("%s is a prefix of %d commits in %s: use a longer prefix of one of %s",
			short, len(all), starling.MaskURLs(repo), strings.Join(all[:min(len(all), 5)], ", "))
	})
	return id, err
}

// retryTransient retries f with backoff, for up to m.patience, while a commit is missing from the repository or its branch,
// and waits out an outage of the git host.
func (m *mirrors) retryTransient(ctx context.Context, out *buildLog, f func() error) error {
	var end time.Time // counted from the first failure, since fetching a large repository is slow
	pause := m.patience / 64
	outage := retry.Outage{Span: m.outageSpan, Logf: out.printf}
	for {
		err := f()
		what := ""
		if missing, ok := errors.AsType[*missingError](err); ok {
			what = fmt.Sprintf("commit %s is not in %s yet", missing.id, starling.MaskURLs(missing.repo))
		} else if _, aside := errors.AsType[*notOnBranchError](err); aside {
			what = err.Error()
		} else if errors.Is(err, errHostDown) {
			if err := outage.Wait(ctx, err, 0); err != nil {
				return err
			}
			continue
		}
		if end.IsZero() {
			end = time.Now().Add(m.patience)
		}
		left := time.Until(end)
		if what == "" || left <= 0 {
			return err
		}
		pause = min(2*pause, m.patience/4, left)
		out.printf("%s: trying again in %s, for up to %s", what, pause.Round(100*time.Millisecond), left.Round(time.Second))
		if err := retry.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}
