package httpapi

import (
	"fmt"
	"sync"
	"time"
)

// maxCallers is how many callers a server remembers. Beyond half of that it may forget those who have been silent longest.
const maxCallers = 1 << 16

// A burst is spread out: served as fast as it comes, it would hold others up for as long as it lasts.
const (
	unpacedRequests  = 100
	minPacePerSecond = 100 // or twice the rate
)

// Rates are what one server takes. A rate is in requests a second; 0 is no limit.
type Rates struct {
	Reads, Changes               float64 // of one caller
	AddressReads, AddressChanges float64 // of all callers at one address
	Burst                        int     // requests beyond each rate, after a rest; 1 at least
	Open                         int     // requests and streams of one caller that are under way; 0: no limit
}

// DefaultRates are far above what a person, a page or a pipeline asks for. They leave addresses alone: one may be a company's.
func DefaultRates() Rates {
	return Rates{Reads: 100, Changes: 10, Burst: 2000, Open: maxStreams * 3 / 4}
}

// Limiter counts what callers ask of one server. It is safe for concurrent use.
type Limiter struct {
	mu            sync.Mutex
	rates         Rates
	recent, older map[counted]*usage // when recent is full it takes the place of older
}

// counted is whose requests count together.
type counted struct{ kind, name string }

type usage struct {
	reads, changes bucket
	open           int
}

// bucket is a leaky bucket. It holds no rate, so that a reload counts for all at once.
type bucket struct {
	level      float64 // requests
	at         time.Time
	toldUntil  time.Time     // the caller was told to wait
	pacedUntil time.Time     // when all that were let in would have begun, at the pace
	turn       chan struct{} // held by the request of a burst that is being served
}

// wait lets the bucket leak, and returns how long it takes until one more request fits.
func (b *bucket) wait(now time.Time, perSecond float64, burst int) time.Duration {
	if perSecond == 0 {
		b.level = 0
		return 0
	}
	b.level, b.at = max(0, min(b.level, float64(burst))-now.Sub(b.at).Seconds()*perSecond), now
	return time.Duration(max(0, b.level+1-float64(burst)) / perSecond * float64(time.Second))
}

// pace returns how long a request that was let in waits for its turn.
func (b *bucket) pace(now time.Time, perSecond float64) time.Duration {
	if perSecond == 0 {
		return 0
	}
	each := time.Duration(float64(time.Second) / max(2*perSecond, minPacePerSecond))
	ahead := max(0, b.pacedUntil.Sub(now)) + each
	b.pacedUntil = now.Add(ahead)
	return max(0, ahead-unpacedRequests*each)
}

// inTurn returns the turn of a caller that is far into its burst, else nil. A pace alone spares nobody where a server is slower.
func (b *bucket) inTurn() chan struct{} {
	if b.level <= unpacedRequests {
		return nil
	}
	if b.turn == nil {
		b.turn = make(chan struct{}, 1)
	}
	return b.turn
}

// pass lets a request begin after a delay. It calls leave at its end.
type pass struct {
	delay time.Duration
	leave func()
	turn  chan struct{} // to be taken first; nil: none
}

// excess says why a request is one too many.
type excess struct {
	detail string
	wait   time.Duration
	again  bool // the caller has not waited as it was told
	first  bool // since a minute
}

// NewLimiter returns a limiter that has seen nobody.
func NewLimiter(r Rates) *Limiter { return &Limiter{rates: r, recent: map[counted]*usage{}} }

// Set puts other rates in force.
func (l *Limiter) Set(r Rates) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rates = r
}

func (l *Limiter) usageOf(who counted) *usage {
	if u := l.recent[who]; u != nil {
		return u
	}
	u := l.older[who]
	if u == nil {
		u = &usage{}
	}
	if len(l.recent) >= maxCallers/2 {
		l.recent, l.older = map[counted]*usage{}, l.recent
	}
	l.recent[who] = u
	return u
}

// enter counts a request. One that is refused counts for nothing, so nobody uses up more of an
// address than their own rate.
func (l *Limiter) enter(who counted, addr string, change bool) (pass, *excess) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, r := time.Now(), l.rates
	u, all := l.usageOf(who), l.usageOf(counted{"address", addr})
	what, own, shared, ownRate, sharedRate := "reads", &u.reads, &all.reads, r.Reads, r.AddressReads
	if change {
		what, own, shared, ownRate, sharedRate = "changes", &u.changes, &all.changes, r.Changes, r.AddressChanges
	}
	var detail string
	ownWait, sharedWait := own.wait(now, ownRate, r.Burst), shared.wait(now, sharedRate, addressBurst(r.Burst, ownRate, sharedRate))
	switch {
	case ownWait > 0:
		detail = fmt.Sprintf("%s %s: more than %g %s per second", who.kind, who.name, ownRate, what)
	case sharedWait > 0:
		detail = fmt.Sprintf("address %s: more than %g %s per second", addr, sharedRate, what)
	case r.Open > 0 && u.open >= r.Open:
		detail = fmt.Sprintf("%s %s: %d requests and streams are already in progress", who.kind, who.name, u.open)
	default:
		own.level++
		shared.level++
		u.open++
		return pass{delay: own.pace(now, ownRate), turn: own.inTurn(), leave: func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			u.open--
		}}, nil
	}
	e := &excess{detail: detail, wait: max(ownWait, sharedWait, time.Second), again: now.Before(own.toldUntil), first: now.Sub(own.toldUntil) > time.Minute}
	own.toldUntil = now.Add(e.wait)
	return pass{}, e
}

// addressBurst is as many times a caller's burst as the rate is: else one caller could take all of it.
func addressBurst(burst int, ownRate, sharedRate float64) int {
	if ownRate == 0 || sharedRate < ownRate {
		return burst
	}
	return int(float64(burst) * sharedRate / ownRate)
}
