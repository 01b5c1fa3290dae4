package proxy

import "time"

const (
	// deliveryTimeout is how long a closing connection waits for a client that acknowledges no more bytes.
	deliveryTimeout = time.Minute
	deliveryPoll    = 100 * time.Millisecond
)

// awaitDelivery ends the stream, and discards input until the peer has acknowledged every byte and sent nothing for
// the quiet period, or has closed. Input to a closed socket causes a reset, which drops the bytes that are still queued.
func (c *conn) awaitDelivery(quiet time.Duration) {
	c.closeWrite()
	left, progressAt, activeAt := c.unsent(), time.Now(), time.Now()
	for (left > 0 || time.Since(activeAt) < quiet) && time.Since(progressAt) < deliveryTimeout {
		c.readUntil(time.Now().Add(deliveryPoll))
		unread, err := c.peek()
		if err == nil {
			c.consume(len(unread))
			activeAt = time.Now()
		} else if !isTimeout(err) {
			return
		}
		if now := c.unsent(); now < left {
			left, progressAt, activeAt = now, time.Now(), time.Now()
		}
	}
}

// delivering reports whether a client has yet to acknowledge part of a response.
func (s *server) delivering() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.clients {
		if c.unsent() > 0 {
			return true
		}
	}
	return false
}
