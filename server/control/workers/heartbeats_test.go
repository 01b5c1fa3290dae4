package workers

import (
	"testing"
	"time"
)

// Of two requests that came one after the other the first may be noted last.
func TestHeartbeatsNotedOutOfOrder(t *testing.T) {
	b, at := NewHeartbeats(), time.Unix(1000, 0)
	b.Beat("d1", 7, at.Add(time.Second))
	b.Beat("d1", 7, at)
	b.Beat("d1", 6, at.Add(time.Minute))
	if got := b.LastBeat("d1", 7); !got.Equal(at.Add(time.Second)) {
		t.Errorf("heard at %s", got)
	}
	b.Beat("d1", 8, at)
	if got := b.LastBeat("d1", 8); !got.Equal(at) {
		t.Errorf("the next lease was heard at %s", got)
	}
}
