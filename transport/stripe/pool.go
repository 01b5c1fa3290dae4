package stripe

import "sync/atomic"

// Bounds of all groups together.
const (
	poolSubflows    = 768
	poolUnreadBytes = 192 << 20 // a stream that would exceed it is reset,
	reservedFrames  = 4         // unless it has fewer unread frames than this
)

// Pool bounds the subflows and the memory of the groups that share it. The zero value is ready to use.
type Pool struct {
	groups      atomic.Int64 // that have subflows
	unreadBytes atomic.Int64
}

// share is the number of subflows that one group may have.
func (p *Pool) share() int {
	return min(max(poolSubflows/int(max(p.groups.Load(), 1)), 1), maxSubflows)
}

func (p *Pool) reserve(bytes int64, force bool) bool {
	if p.unreadBytes.Add(bytes) > poolUnreadBytes && !force {
		p.release(bytes)
		return false
	}
	return true
}

func (p *Pool) release(bytes int64) { p.unreadBytes.Add(-bytes) }
