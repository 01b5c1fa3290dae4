package turns

import (
	"maps"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

// Book holds a leader's semaphores. The zero value is empty. It is safe for concurrent use.
// Its caller bounds its size, by passing only known apps and machines.
type Book struct {
	mu    sync.Mutex
	apps  map[string]*semaphore
	swept time.Time
}

// semaphore holds the turns of one app.
type semaphore struct {
	held, waiting map[string]entry // by machine
	lastRequest   time.Time
	// listened advances only while requests arrive, so that no turn expires because the leader was unreachable.
	listened, swept time.Duration
}

type entry struct {
	id    uint64
	heard time.Duration // by semaphore.listened
}

// Answer records a request. limit is the number of turns that the app may have. since is when this leader began to
// receive the region's requests.
func (b *Book) Answer(req rpc.TurnRequest, limit int, since, now time.Time) rpc.TurnAnswer {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.semaphoreOf(req.App, now)
	s.advance(now)
	delete(s.waiting, req.Machine)
	had, holds := s.held[req.Machine]
	free := len(s.held) < limit && now.Sub(since) >= Handover
	switch {
	case req.State == rpc.TurnDone:
		if had.id == req.ID {
			delete(s.held, req.Machine)
		}
		return rpc.TurnAnswer{}
	case req.State == rpc.TurnHeld, holds, free:
		s.held[req.Machine] = entry{req.ID, s.listened}
		return rpc.TurnAnswer{Granted: true}
	}
	s.waiting[req.Machine] = entry{req.ID, s.listened}
	pause := time.Duration(len(s.waiting)) * time.Second / time.Duration(max(limit, minRequestsPerSecond))
	return rpc.TurnAnswer{RetryMS: min(max(pause, minRetry), maxRetry).Milliseconds()}
}

func (b *Book) semaphoreOf(app string, now time.Time) *semaphore {
	if b.apps == nil {
		b.apps = map[string]*semaphore{}
	}
	if now.Sub(b.swept) >= time.Minute {
		b.swept = now
		maps.DeleteFunc(b.apps, func(_ string, s *semaphore) bool { return now.Sub(s.lastRequest) >= idleAfter })
	}
	if b.apps[app] == nil {
		b.apps[app] = &semaphore{held: map[string]entry{}, waiting: map[string]entry{}, lastRequest: now}
	}
	return b.apps[app]
}

// advance notes that a request has arrived, and forgets silent machines.
func (s *semaphore) advance(now time.Time) {
	if now.After(s.lastRequest) {
		s.listened += min(now.Sub(s.lastRequest), renewEvery)
		s.lastRequest = now
	}
	if s.listened-s.swept >= time.Second {
		s.swept = s.listened
		silent := func(_ string, e entry) bool { return s.listened-e.heard >= forgetAfter }
		maps.DeleteFunc(s.held, silent)
		maps.DeleteFunc(s.waiting, silent)
	}
}
