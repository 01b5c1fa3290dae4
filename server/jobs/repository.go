package server

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/broadcast"
	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	maxLooks   = 64              // at repositories, that wait for workers at a time
	lookOffers = 4               // to so many workers at most, since one may be dead
	offerEvery = 5 * time.Second // and the last has as long
)

// lookBoard passes questions about repositories to workers. The zero value is ready for use.
type lookBoard struct {
	mu      sync.Mutex
	open    []*openLook
	offered broadcast.Signal
}

type openLook struct {
	rpc.Look
	app    *starling.App
	offers int      // workers that may have it by now
	takers []string // those that have
	result chan rpc.LookResult
}

// Repository implements httpapi.Backend.
func (s *Server) Repository(ctx context.Context, name, ref string) (*starling.Repository, error) {
	t := s.leaderTerm()
	if t == nil {
		return nil, fmt.Errorf("%s: %w", s.cfg.Name, starling.ErrNotLeader)
	}
	app, err := s.builtApp(name)
	if err != nil {
		return nil, err
	}
	if ref == "" && app.Source.Branch != "" {
		ref = "refs/heads/" + app.Source.Branch
	}
	return t.lookAt(ctx, app, rpc.Look{Ref: ref})
}

func (s *Server) builtApp(name string) (*starling.App, error) {
	app, ok := s.App(name)
	switch {
	case !ok:
		return nil, fmt.Errorf("app %.80q: %w", name, starling.ErrNotFound)
	case app.Build == nil || app.Source.Git == "":
		return nil, starling.Advise(fmt.Errorf("%w: app %s is not built from a repository", starling.ErrConflict, name), "deploy an artifact, or give it a source and a build block")
	}
	return app, nil
}

// lookAt has a worker look at an app's repository.
func (t *term) lookAt(ctx context.Context, app *starling.App, q rpc.Look) (*starling.Repository, error) {
	if t.state.LiveWorkers() == 0 {
		return nil, starling.Advise(fmt.Errorf("%w: region %s has no live worker to read the repository", starling.ErrConflict, app.Home), "start an agent with the worker role")
	}
	ctx, cancel := t.s.whileLeading(ctx, t)
	defer cancel()
	q.ID, q.Git = rand.Text(), app.Source.Git
	r, err := t.looks.ask(ctx, &openLook{Look: q, app: app, result: make(chan rpc.LookResult, 1)})
	if err != nil {
		return nil, err
	}
	if r.Problem != "" {
		return nil, starling.Advise(fmt.Errorf("%w: %s", starling.ErrConflict, starling.Clip(starling.MaskURLs(r.Problem), starling.MaxReasonBytes)), "check the name and the source of app %s", app.Name)
	}
	found := r.Plain()
	t.subjects.keep(q.Git, found.Commits)
	return &found, nil
}

func (b *lookBoard) ask(ctx context.Context, l *openLook) (rpc.LookResult, error) {
	defer b.withdraw(l)
	for range lookOffers {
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
	return rpc.LookResult{}, starling.Advise(fmt.Errorf("%w: no worker read the repository within %s", starling.ErrConflict, lookOffers*offerEvery),
		"try again: the first fetch can take longer and continues in the background; workers on an older version never respond")
}

// offer lets one more worker take a look; false: there is no room for it.
func (b *lookBoard) offer(l *openLook) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if l.offers == 0 {
		if len(b.open) >= maxLooks {
			return false
		}
		b.open = append(b.open, l)
	}
	l.offers++
	b.offered.Notify()
	return true
}

func (b *lookBoard) withdraw(l *openLook) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.open = slices.DeleteFunc(b.open, func(o *openLook) bool { return o == l })
}

// take returns a look for a worker, or nil. One that may not build an app has no say in which commit people choose.
func (b *lookBoard) take(worker string) *rpc.Look {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, l := range b.open {
		if len(l.takers) < l.offers && !slices.Contains(l.takers, worker) && l.app.Deploy.Provenance.Accepts(l.app.Home+"/"+worker) {
			l.takers = append(l.takers, worker)
			return &l.Look
		}
	}
	return nil
}

// end takes the first answer of a worker that was asked.
func (b *lookBoard) end(worker, id string, r rpc.LookResult) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, l := range b.open {
		if l.ID == id && slices.Contains(l.takers, worker) && len(l.result) == 0 {
			l.result <- r
		}
	}
}

func (s *Server) serveLookLease(ctx context.Context, c *caller, _ struct{}) (*rpc.Look, error) {
	_, wait, err := c.Blocking()
	if err != nil {
		return nil, err
	}
	ctx, cancel := s.whileLeading(ctx, c.term)
	defer cancel()
	for over := time.After(wait); ; {
		offered := c.term.looks.offered.Next()
		if l := c.term.looks.take(c.Name); l != nil {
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

func (s *Server) serveLookEnd(_ context.Context, c *caller, result rpc.LookResult) error {
	c.term.looks.end(c.Name, c.ID, result)
	return nil
}
