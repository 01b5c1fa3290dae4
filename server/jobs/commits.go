package server

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const (
	maxSubjects    = 20_000           // that a leader remembers
	missingFor     = 15 * time.Second // that a commit is not looked for again
	subjectsWithin = 8 * time.Second
	subjectsAtOnce = 4 // apps
)

// subjectBook is what workers have told a leader of commits that no build has recorded: those of deployments that
// wait, are being built, or whose build has failed. The zero value is ready for use.
type subjectBook struct {
	mu  sync.Mutex
	all map[[2]string]subject // by repository and SHA
}

type subject struct {
	commit  *starling.Commit
	askedAt time.Time
}

func (b *subjectBook) put(repo, sha string, s subject) {
	if b.all == nil || len(b.all) >= maxSubjects { // workers can tell it again
		b.all = map[[2]string]subject{}
	}
	b.all[[2]string{repo, sha}] = s
}

func (b *subjectBook) keep(repo string, commits []starling.Commit) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range commits {
		b.put(repo, c.SHA, subject{commit: &c})
	}
}

// find returns the commits that are known, and those for which the caller is to ask.
func (b *subjectBook) find(repo string, shas []string, now time.Time) (known []starling.Commit, ask []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, sha := range shas {
		switch s := b.all[[2]string{repo, sha}]; {
		case s.commit != nil:
			known = append(known, *s.commit)
		case now.Sub(s.askedAt) >= missingFor:
			b.put(repo, sha, subject{askedAt: now})
			ask = append(ask, sha)
		}
	}
	return known, ask
}

// recordedCommit returns a deployment's commit as its build, or that of its artifact, has recorded it; or nil.
func recordedCommit(v raftfsm.View, d *starling.Deployment) *starling.Commit {
	if c := d.Commits.Find(d.SHA); c != nil {
		return c
	}
	if a, ok := v.Artifact(d.Artifact); ok && a.Built != nil {
		if built, ok := v.Deployment(a.Built.Deployment); ok {
			return built.Commits.Find(d.SHA)
		}
	}
	return nil
}

// recordedImage returns the image that a deployment was submitted with, or that its artifact was imported from; or "".
func recordedImage(v raftfsm.View, d *starling.Deployment) string {
	if a, ok := v.Artifact(d.Artifact); ok && a.Built != nil && d.Image == "" {
		if imported, ok := v.Deployment(a.Built.Deployment); ok {
			return imported.Image
		}
	}
	return d.Image
}

// Commits implements httpapi.Backend.
func (s *Server) Commits(ctx context.Context, deployments []string) []starling.Commit {
	v := s.cfg.FSM.View()
	var out []starling.Commit
	unknown := map[string][]string{} // by app
	for _, id := range deployments {
		d, ok := s.deployment(v, id)
		if !ok || d.SHA == "" {
			continue
		}
		if c := recordedCommit(v, d); c != nil {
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
		s.cfg.Logger.Debug("cannot query the subjects of some commits", "err", err)
	}
	return out
}

func (s *Server) subjectsAtHome(ctx context.Context, q rpc.SubjectsRequest) ([]starling.Commit, error) {
	app, err := s.builtApp(q.App)
	if err != nil {
		return nil, err
	}
	if t := s.leaderTerm(); t != nil && app.Home == s.cfg.Region {
		return t.subjectsOf(ctx, app, q.SHAs), nil
	}
	return callLeader(ctx, s, app.Home, rpc.RouteSubjects, q)
}

func (t *term) subjectsOf(ctx context.Context, app *starling.App, shas []string) []starling.Commit {
	known, ask := t.subjects.find(app.Source.Git, shas, t.now())
	if len(ask) == 0 {
		return known
	}
	found, err := t.lookAt(ctx, app, rpc.Look{SHAs: ask})
	if err != nil {
		t.s.cfg.Logger.Debug("no worker tells the subjects of some commits", "app", app.Name, "err", err)
		return known
	}
	return append(known, found.Commits...)
}

func (s *Server) serveSubjects(ctx context.Context, c *caller, q rpc.SubjectsRequest) ([]starling.Commit, error) {
	if len(q.SHAs) > starling.MaxAskedCommits || slices.ContainsFunc(q.SHAs, func(sha string) bool { return !starling.IsSHA(sha) }) {
		return nil, starling.Invalidf("shas", "must be at most %d full commit SHAs", starling.MaxAskedCommits)
	}
	app, err := s.builtApp(q.App)
	if err != nil {
		return nil, err
	}
	if app.Home != s.cfg.Region {
		return nil, starling.Invalidf("app", "the home region of %s is %s", app.Name, app.Home)
	}
	return c.term.subjectsOf(ctx, app, q.SHAs), nil
}
