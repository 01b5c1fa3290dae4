package jobs

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/deploy"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

const (
	maxCachedCommits = 20_000           // per leader
	missingFor       = 15 * time.Second // delay before a missing commit is queried again
	subjectsWithin   = 8 * time.Second
	subjectsAtOnce   = 4 // apps queried concurrently
)

// commitCache is the leader's cache of worker-reported commits that no build has recorded: those of deployments that
// are queued, building, or failed to build. The zero value is ready for use.
type commitCache struct {
	mu  sync.Mutex
	all map[[2]string]cachedCommit // by repository and SHA
}

type cachedCommit struct {
	commit  *starling.Commit
	askedAt time.Time
}

func (b *commitCache) put(repo, sha string, s cachedCommit) {
	if b.all == nil || len(b.all) >= maxCachedCommits { // workers can be queried again
		b.all = map[[2]string]cachedCommit{}
	}
	b.all[[2]string{repo, sha}] = s
}

func (b *commitCache) keep(repo string, commits []starling.Commit) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range commits {
		b.put(repo, c.SHA, cachedCommit{commit: &c})
	}
}

// find returns the cached commits, and the SHAs that the caller must query.
func (b *commitCache) find(repo string, shas []string, now time.Time) (known []starling.Commit, ask []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, sha := range shas {
		switch s := b.all[[2]string{repo, sha}]; {
		case s.commit != nil:
			known = append(known, *s.commit)
		case now.Sub(s.askedAt) >= missingFor:
			b.put(repo, sha, cachedCommit{askedAt: now})
			ask = append(ask, sha)
		}
	}
	return known, ask
}

// Commits implements httpapi.Jobs.
func (s *Service) Commits(ctx context.Context, deployments []string) []starling.Commit {
	v := s.replica.View()
	var out []starling.Commit
	unknown := map[string][]string{} // by app
	for _, id := range deployments {
		d, ok := s.replica.FindDeployment(v, id)
		if !ok || d.SHA == "" {
			continue
		}
		if c := deploy.RecordedCommit(v, d); c != nil {
			out = append(out, *c)
		} else {
			unknown[d.App] = append(unknown[d.App], d.SHA)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, subjectsWithin)
	defer cancel()
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(subjectsAtOnce)
	for app, shas := range unknown {
		g.Go(func() error {
			found, err := s.subjectsAtHome(ctx, rpc.SubjectsRequest{App: app, SHAs: shas})
			mu.Lock()
			defer mu.Unlock()
			out = append(out, found...)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		s.replica.Logger.Debug("cannot query the subjects of some commits", "err", err)
	}
	return out
}

func (s *Service) subjectsAtHome(ctx context.Context, q rpc.SubjectsRequest) ([]starling.Commit, error) {
	app, err := s.builtApp(q.App)
	if err != nil {
		return nil, err
	}
	if t := s.replica.LeaderTerm(); t != nil && app.Home == s.replica.Region {
		return s.subjectsOf(ctx, t, app, q.SHAs), nil
	}
	return replica.CallLeader(ctx, s.replica, app.Home, rpc.RouteSubjects, q)
}

func (s *Service) subjectsOf(ctx context.Context, t *replica.Term, app *starling.App, shas []string) []starling.Commit {
	known, ask := stateOf(t).commits.find(app.Source.Git, shas, t.Now())
	if len(ask) == 0 {
		return known
	}
	found, err := s.queryRepository(ctx, t, app, rpc.Look{SHAs: ask})
	if err != nil {
		s.replica.Logger.Debug("no worker tells the subjects of some commits", "app", app.Name, "err", err)
		return known
	}
	return append(known, found.Commits...)
}

func (s *Service) serveSubjects(ctx context.Context, c *rpcapi.Caller, q rpc.SubjectsRequest) ([]starling.Commit, error) {
	if len(q.SHAs) > starling.MaxAskedCommits || slices.ContainsFunc(q.SHAs, func(sha string) bool { return !starling.IsSHA(sha) }) {
		return nil, starling.Invalidf("shas", "must be at most %d full commit SHAs", starling.MaxAskedCommits)
	}
	app, err := s.builtApp(q.App)
	if err != nil {
		return nil, err
	}
	if app.Home != s.replica.Region {
		return nil, starling.Invalidf("app", "the home region of %s is %s", app.Name, app.Home)
	}
	return s.subjectsOf(ctx, c.Term, app, q.SHAs), nil
}
