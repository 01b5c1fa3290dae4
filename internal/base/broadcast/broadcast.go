// Package broadcast notifies any number of goroutines of a change, through a channel that they can select on.
package broadcast

import "sync"

// Signal wakes all goroutines that wait for it. The zero value is ready for concurrent use.
//
// To miss no change, call Next before reading the state that the signal is about, or under that state's lock.
type Signal struct {
	mu   sync.Mutex
	next chan struct{} // nil: no goroutine waits
}

// Next returns a channel that the next call of Notify closes.
func (s *Signal) Next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == nil {
		s.next = make(chan struct{})
	}
	return s.next
}

// Notify closes the channel that Next has returned since the previous call.
func (s *Signal) Notify() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next != nil {
		close(s.next)
		s.next = nil
	}
}

// Closed reports whether a channel that is never sent to has been closed.
func Closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
