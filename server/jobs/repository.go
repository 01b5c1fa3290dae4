package jobs

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/internal/builds/buildinputs"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/workers"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

const (
	maxRepositoryQueries = 64              // queries waiting for workers at a time
	maxQueryOffers       = 4               // workers that a query is offered to, since one may be dead
	offerEvery           = 5 * time.Second // interval between offers, and timeout of the last one
)

// repositoryQueries dispatches repository queries to workers. The zero value is ready for use.
type repositoryQueries struct {
	mu      sync.Mutex
	open    []*repositoryQuery
	offered broadcast.Signal
}

type repositoryQuery struct {
	rpc.Look
	app    *starling.App
	offers int      // how many workers may lease the query so far
	takers []string // workers that have leased it
	result chan rpc.LookResult
}

// Repository implements httpapi.Jobs.
func (s *Service) Repository(ctx context.Context, name, ref string) (*starling.Repository, error) {
	t := s.replica.LeaderTerm()
	if t == nil {
		return nil, fmt.Errorf("%s: %w", s.replica.Name, starling.ErrNotLeader)
	}
	app, err := s.builtApp(name)
	if err != nil {
		return nil, err
	}
	if ref == "" && app.Source.Branch != "" {
		ref = "refs/heads/" + app.Source.Branch
	}
	return s.queryRepository(ctx, t, app, rpc.Look{Ref: ref})
}

func (s *Service) builtApp(name string) (*starling.App, error) {
	app, ok := s.replica.App(name)
	switch {
	case !ok:
		return nil, fmt.Errorf("app %.80q: %w", name, starling.ErrNotFound)
	case app.Build == nil || app.Source.Git == "":
		return nil, starling.Advise(fmt.Errorf("%w: app %s is not built from a repository", starling.ErrConflict, name), "deploy an artifact, or give it a source and a build block")
	}
	return app, nil
}

// checkPermitted fails at once if no worker may take an app's query.
func (s *Service) checkPermitted(t *replica.Term, app *starling.App) error {
	if why := t.State.Workers.NonePermitted(s.replica.View(), workers.QueryJob(app)); why != "" {
		return fmt.Errorf("%w: the lookup needs a worker, but %s", starling.ErrConflict, why)
	}
	return nil
}

// askWorker runs a query of an app's repository on a worker.
func (s *Service) askWorker(ctx context.Context, t *replica.Term, app *starling.App, q rpc.Look) (*rpc.LookResult, error) {
	if t.State.LiveWorkers() == 0 {
		return nil, starling.Advise(fmt.Errorf("%w: region %s has no live worker to read the repository", starling.ErrConflict, app.Home), "start an agent with the worker role")
	}
	if err := s.checkPermitted(t, app); err != nil {
		return nil, err
	}
	ctx, cancel := t.Within(ctx)
	defer cancel()
	url, err := s.cfg.Secrets.SourceURL(app)
	if err != nil {
		return nil, err
	}
	q.ID, q.Git, q.App = rand.Text(), url, app.Name
	r, err := stateOf(t).queries.ask(ctx, &repositoryQuery{Look: q, app: app, result: make(chan rpc.LookResult, 1)})
	if err != nil {
		return nil, err
	}
	if r.Problem != "" {
		return nil, starling.Advise(fmt.Errorf("%w: %s", starling.ErrConflict, starling.Clip(starling.MaskURLs(r.Problem), starling.MaxReasonBytes)), "check the name and the source of app %s", app.Name)
	}
	return &r, nil
}

// queryRepository asks a worker for refs or commits.
func (s *Service) queryRepository(ctx context.Context, t *replica.Term, app *starling.App, q rpc.Look) (*starling.Repository, error) {
	r, err := s.askWorker(ctx, t, app, q)
	if err != nil {
		return nil, err
	}
	found := r.Plain()
	stateOf(t).commits.keep(app.Source.Git, found.Commits)
	return &found, nil
}

func (b *repositoryQueries) ask(ctx context.Context, l *repositoryQuery) (rpc.LookResult, error) {
	defer b.withdraw(l)
	for range maxQueryOffers {
		if !b.offer(l) {
			return rpc.LookResult{}, &starling.BusyError{What: "too many repository lookups are waiting for workers"}
		}
		select {
		case r := <-l.result:
			return r, nil
		case <-time.After(offerEvery):
		case <-ctx.Done():
			return rpc.LookResult{}, fmt.Errorf("%w: %w", starling.ErrUnavailable, context.Cause(ctx))
		}
	}
	return rpc.LookResult{}, starling.Advise(fmt.Errorf("%w: no worker read the repository within %s", starling.ErrConflict, maxQueryOffers*offerEvery),
		"try again: the first fetch can take longer and continues in the background")
}

// offer lets one more worker lease a query. It returns false if the queue is full.
func (b *repositoryQueries) offer(l *repositoryQuery) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if l.offers == 0 {
		if len(b.open) >= maxRepositoryQueries {
			return false
		}
		b.open = append(b.open, l)
	}
	l.offers++
	b.offered.Notify()
	return true
}

func (b *repositoryQueries) withdraw(l *repositoryQuery) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.open = slices.DeleteFunc(b.open, func(o *repositoryQuery) bool { return o == l })
}

// take leases a query to a worker, or returns nil. A worker that may not build an app is excluded, so that it cannot
// influence which commit users choose.
func (b *repositoryQueries) take(worker string, permitted func(*starling.App) bool) *rpc.Look {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, l := range b.open {
		offered := len(l.takers) < l.offers && !slices.Contains(l.takers, worker)
		if offered && permitted(l.app) && l.app.Deploy.Provenance.Accepts(l.app.Home+"/"+worker) {
			l.takers = append(l.takers, worker)
			return &l.Look
		}
	}
	return nil
}

// end accepts the first result from a worker that leased the query.
func (b *repositoryQueries) end(worker, id string, r rpc.LookResult) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, l := range b.open {
		if l.ID == id && slices.Contains(l.takers, worker) && len(l.result) == 0 {
			l.result <- r
		}
	}
}

func (s *Service) serveLookLease(ctx context.Context, c *rpcapi.Caller, _ struct{}) (*rpc.Look, error) {
	_, wait, err := c.Blocking()
	if err != nil {
		return nil, err
	}
	ctx, cancel := c.Term.Within(ctx)
	defer cancel()
	for over := time.After(wait); ; {
		offered := stateOf(c.Term).queries.offered.Next()
		v, now := s.replica.View(), c.Term.Now()
		permitted := func(app *starling.App) bool { return c.Term.State.Workers.MayQuery(v, c.Name, app, now) }
		if l := stateOf(c.Term).queries.take(c.Name, permitted); l != nil {
			return l, nil
		}
		select {
		case <-offered:
		case <-over:
			return nil, nil
		case <-ctx.Done():
			return nil, nil
		}
	}
}

func (s *Service) serveLookEnd(_ context.Context, c *rpcapi.Caller, result rpc.LookResult) error {
	stateOf(c.Term).queries.end(c.Name, c.ID, result)
	return nil
}

// CompareCommits asks a worker which of the pairs are out of order. It does not wait for a build slot.
func (s *Service) CompareCommits(ctx context.Context, app *starling.App, pairs []starling.OutOfOrder) (found []starling.OutOfOrder, _ error) {
	if len(pairs) == 0 {
		return nil, nil
	}
	t := s.replica.LeaderTerm()
	if t == nil {
		return nil, fmt.Errorf("%s: %w", s.replica.Name, starling.ErrNotLeader)
	}
	r, err := s.askWorker(ctx, t, app, rpc.Look{Compare: pairs})
	if err != nil {
		return nil, err
	}
	if len(r.OutOfOrder) != len(pairs) {
		return nil, fmt.Errorf("the worker has compared %d of %d pairs of commits", len(r.OutOfOrder), len(pairs))
	}
	for i, pair := range pairs {
		if r.OutOfOrder[i] {
			found = append(found, pair)
		}
	}
	return found, nil
}

// DiffCommits has a worker list the commits that only one of two commits contains; to may also be a ref. It does not wait
// for a build slot.
func (s *Service) DiffCommits(ctx context.Context, name, from, to string) (*starling.CommitDiff, error) {
	t := s.replica.LeaderTerm()
	if t == nil {
		return nil, fmt.Errorf("%s: %w", s.replica.Name, starling.ErrNotLeader)
	}
	app, ok := s.replica.App(name)
	if !ok || app.Source.Git == "" {
		return nil, fmt.Errorf("app %s has no source.git", name)
	}
	r, err := s.askWorker(ctx, t, app, rpc.Look{SHAs: []string{from}, Ref: to, Diff: true})
	if err != nil {
		return nil, err
	}
	if r.Diff == nil {
		return nil, errors.New("the worker runs an earlier release of Starling, which cannot compare commits")
	}
	return r.Diff, nil
}

// CurrentTags has a worker read the tags in a commit's history. It does not wait for a build slot.
func (s *Service) CurrentTags(ctx context.Context, app *starling.App, sha string) (buildinputs.Tags, error) {
	t := s.replica.LeaderTerm()
	if t == nil {
		return "", fmt.Errorf("%s: %w", s.replica.Name, starling.ErrNotLeader)
	}
	r, err := s.askWorker(ctx, t, app, rpc.Look{SHAs: []string{sha}, Tags: true})
	if err != nil {
		return "", err
	}
	return buildinputs.Tags(r.TagsDigest), nil
}

// InspectImage has a worker resolve an image of an applied app, because servers may lack access to the registry.
func (s *Service) InspectImage(ctx context.Context, app *starling.App, image string, archs []string) (*starling.ImageInfo, error) {
	t := s.replica.LeaderTerm()
	if t == nil {
		return nil, fmt.Errorf("%s: %w", s.replica.Name, starling.ErrNotLeader)
	}
	if t.State.LiveWorkers() == 0 {
		return nil, starling.Advise(fmt.Errorf("%w: region %s has no live worker", starling.ErrConflict, app.Home), "start an agent with the worker role")
	}
	if err := s.checkPermitted(t, app); err != nil {
		return nil, err
	}
	ctx, cancel := t.Within(ctx)
	defer cancel()
	q := &rpc.ImageQuery{Reference: image, Architectures: archs, Secret: app.Source.ImageSecret}
	if q.Secret != "" {
		q.Secrets = s.cfg.Secrets.Newest(app.Name, []string{q.Secret})
	}
	r, err := stateOf(t).queries.ask(ctx, &repositoryQuery{ID: rand.Text(), App: app.Name, Image: q, app: app, result: make(chan rpc.LookResult, 1)})
	if err != nil {
		return nil, err
	}
	if r.Image == nil {
		return nil, starling.Advise(fmt.Errorf("%w: %s", starling.ErrConflict, starling.Clip(starling.MaskURLs(r.Problem), starling.MaxReasonBytes)),
			"check the reference, and the workers' access to the registry")
	}
	return r.Image, nil
}
