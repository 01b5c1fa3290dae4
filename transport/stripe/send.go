package stripe

import "time"

const (
	// A transfer gets subflows once it has sent minBulkBytes without a pause of bulkPause.
	minBulkBytes = 64 << 10
	bulkPause    = 2 * time.Second
	// With this queueing delay the primary connection alone fills the path, and handshakes would only add to it.
	saturatedQueue = 150 * time.Millisecond
	// pacingSlack is how far sending may run ahead of the pacing rate.
	pacingSlack = 2 * time.Millisecond
	// pacingCatchUp is how much time is made up for after the sender was not scheduled.
	pacingCatchUp = 15 * time.Millisecond
)

// wanted is the number of subflows that this side needs for sending. The caller holds mu.
func (g *Group) wanted() int {
	if g.bulkBytes <= minBulkBytes || time.Since(g.lastBulk) > bulkPause {
		return 0
	}
	if stats := g.cfg.Primary.ConnectionStats(); g.subflows == 0 && stats.SmoothedRTT-stats.MinRTT > saturatedQueue {
		return 0
	}
	return g.control.subflows
}

// demand records that a large payload is about to be sent, and returns the size of its segments.
func (g *Group) demand(bytes int) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	if now.Sub(g.lastBulk) > bulkPause && g.inFlight == 0 { // what was measured may be out of date
		g.control = newController(g.cfg.Primary.ConnectionStats().MinRTT)
		g.bulkBytes, g.round, g.roundStart = 0, round{}, time.Time{}
	}
	g.lastBulk = now
	g.bulkBytes += int64(bytes)
	g.dialMore()
	limit := g.control.segmentSize()
	segments := (bytes + limit - 1) / limit
	return (bytes + segments - 1) / segments
}

// send passes a segment to a subflow when the window and the pacing rate allow it. Streams take turns.
// It returns false if the group has no subflows, or if deadline or closed is closed first.
func (g *Group) send(f frame, deadline, closed <-chan struct{}) bool {
	select {
	case g.turn <- struct{}{}:
		defer func() { <-g.turn }()
	case <-deadline:
		return false
	case <-closed:
		return false
	}
	size := int64(len(f.payload()))
	for {
		began := time.Now()
		g.mu.Lock()
		none, full, early := g.subflows == 0, g.inFlight >= g.control.maxInFlight(), g.sendAt.Sub(began)
		g.mu.Unlock()
		var subflow chan<- frame
		var due <-chan time.Time
		changed := g.changed
		switch {
		case none:
			return false
		case early > pacingSlack:
			due, changed = time.After(early), nil
		case !full:
			subflow = g.segments
		}
		select {
		case subflow <- f:
			g.account(began, true, size)
			return true
		case <-due:
		case <-changed:
		case <-deadline:
			return false
		case <-closed:
			return false
		}
		g.account(began, subflow != nil, 0)
	}
}

// account records a wait, and the bytes that were sent at its end.
func (g *Group) account(began time.Time, forSubflow bool, bytes int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	if forSubflow {
		g.round.subflowWait += now.Sub(began)
	} else {
		g.round.windowWait += now.Sub(began)
	}
	if g.roundStart.IsZero() {
		g.roundStart = now
	}
	if earliest := now.Add(-pacingCatchUp); g.sendAt.Before(earliest) {
		g.sendAt = earliest
	}
	g.inFlight += bytes
	g.sendAt = g.sendAt.Add(time.Duration(float64(bytes) / g.control.pacingRate() * float64(time.Second)))
}

// settle takes bytes out of the window.
func (g *Group) settle(bytes int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inFlight -= bytes
	g.changed.notify()
}

// observe adds a subflow's measurements to the round, and updates the controller once per round trip.
func (g *Group) observe(rtt time.Duration, ackedBytes, sentPackets, lostPackets int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := &g.round
	g.control.sample(rtt)
	r.ackedBytes += ackedBytes
	r.sent += sentPackets
	r.lost += lostPackets
	if r.duration = time.Since(g.roundStart); r.duration < g.control.baseRTT/2 || rtt <= 0 {
		return
	}
	if r.rtt == 0 || rtt < r.rtt {
		r.rtt = rtt
	}
	if r.duration >= r.rtt {
		r.subflows = g.subflows
		g.control.update(*r)
		g.round, g.roundStart = round{}, time.Now()
	}
}
