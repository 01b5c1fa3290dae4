package server

import "sync"

// signal wakes all who wait for it. The zero value is ready for use.
type signal struct {
	mu     sync.Mutex
	raised chan struct{} // nil: nobody waits
}

// next returns what the next raise closes.
func (s *signal) next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.raised == nil {
		s.raised = make(chan struct{})
	}
	return s.raised
}

func (s *signal) raise() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.raised != nil {
		close(s.raised)
		s.raised = nil
	}
}
