package broadcast

import "testing"

func TestNotifyWakesOnlyEarlierWaiters(t *testing.T) {
	var s Signal
	s.Notify()
	first, second := s.Next(), s.Next()
	if closed(first) {
		t.Fatal("an earlier notification woke a waiter")
	}
	s.Notify()
	if later := s.Next(); !closed(first) || !closed(second) || closed(later) {
		t.Errorf("woken: first %v, second %v, later %v", closed(first), closed(second), closed(later))
	}
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
