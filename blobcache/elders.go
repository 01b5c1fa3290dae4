package blobcache

import (
	"errors"
	"sync"
	"time"
)

// Bounds of elders.
const (
	elderFor  = 10 * time.Minute // then the newer request is tried again, in case the peer was upgraded
	maxElders = 4_096            // addresses remembered
)

// errUnanswered says that a peer took a request and closed the stream without an answer.
var errUnanswered = errors.New("the peer closed the stream without an answer")

// elders remembers the peers that do not support a request type. For example, the first release does not support
// requests for frames.
type elders struct {
	mu    sync.Mutex
	until map[string]time.Time // by address
}

// either calls now, and falls back to before if the peer closes the stream without an answer. For such a peer it then
// calls before directly, until elderFor has passed.
func (e *elders) either(addr string, now, before func() error) error {
	if !e.has(addr) {
		err := now()
		if !errors.Is(err, errUnanswered) {
			return err
		}
		err = before()
		if !errors.Is(err, errUnanswered) {
			e.add(addr)
		}
		return err
	}
	return before()
}

func (e *elders) has(addr string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	until, ok := e.until[addr]
	if ok && time.Now().After(until) {
		delete(e.until, addr)
		return false
	}
	return ok
}

func (e *elders) add(addr string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.until == nil || len(e.until) >= maxElders { // forgotten peers are detected again
		e.until = map[string]time.Time{}
	}
	e.until[addr] = time.Now().Add(elderFor)
}
