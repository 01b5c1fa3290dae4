package httpapi

import (
	"fmt"
	"sync"
	"time"
)

// maxCallers bounds the callers that a server tracks. Above half of it, the least recently active may be evicted.
const maxCallers = 1 << 16

// Bursts are paced, because serving one at full speed would delay other callers until it ends.
const (
	unpacedRequests  = 100
	minPacePerSecond = 100 // or twice the rate limit, if that is higher
)

// Rates are the rate limits of one server, in requests per second. 0 means no limit.
type Rates struct {
	Reads, Changes               float64 // per caller
	AddressReads, AddressChanges float64 // per address, over all its callers
	Burst                        int     // requests allowed above each rate after an idle period; at least 1
	Open                         int     // concurrent requests and streams per caller; 0 means no limit
}

// DefaultRates returns limits far above the needs of a person, web page or pipeline. Addresses are not limited,
// because a whole company may share one.
func DefaultRates() Rates {
	return Rates{Reads: 100, Changes: 10, Burst: 2000, Open: maxStreams * 3 / 4}
}

// Limiter enforces the rate limits of one server. It is safe for concurrent use.
type Limiter struct {
	mu            sync.Mutex
	rates         Rates
	recent, older map[counted]*usage // when recent is full it takes the place of older
}

// counted identifies the requests that share a rate limit.
type counted struct{ kind, name string }

type usage struct {
	reads, changes bucket
	open           int
}

// bucket is a leaky bucket. It does not store its rate, so that a reload applies to all buckets immediately.
type bucket struct {
	level      float64 // requests
	at         time.Time
	retryAt    time.Time     // end of the last Retry-After period
	pacedUntil time.Time     // when all admitted requests would have started at the paced rate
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

// pace returns how long to delay an admitted request.
func (b *bucket) pace(now time.Time, perSecond float64) time.Duration {
	if perSecond == 0 {
		return 0
	}
	each := time.Duration(float64(time.Second) / max(2*perSecond, minPacePerSecond))
	ahead := max(0, b.pacedUntil.Sub(now)) + each
	b.pacedUntil = now.Add(ahead)
	return max(0, ahead-unpacedRequests*each)
}

// inTurn returns the semaphore that serializes a caller's requests in a long burst, or nil. Pacing alone does not
// protect other callers if the server is slower than the pace.
func (b *bucket) inTurn() chan struct{} {
	if b.level <= unpacedRequests {
		return nil
	}
	if b.turn == nil {
		b.turn = make(chan struct{}, 1)
	}
	return b.turn
}

// admission lets a request proceed after a delay. The request must call leave when it ends.
type admission struct {
	delay time.Duration
	leave func()
	turn  chan struct{} // semaphore to acquire first, or nil
}

// excess describes why a request exceeds a limit.
type excess struct {
	detail string
	wait   time.Duration
	again  bool // the caller ignored Retry-After
	first  bool // the first rejection in over a minute
}

// NewLimiter returns a limiter with no recorded usage.
func NewLimiter(r Rates) *Limiter { return &Limiter{rates: r, recent: map[counted]*usage{}} }

// Set replaces the rate limits.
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

// enter admits or rejects a request. Rejected requests are not counted, so a caller cannot consume more of its
// address's limit than its own rate.
func (l *Limiter) enter(who counted, addr string, change bool) (admission, *excess) {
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
		return admission{delay: own.pace(now, ownRate), turn: own.inTurn(), leave: func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			u.open--
		}}, nil
	}
	e := &excess{detail: detail, wait: max(ownWait, sharedWait, time.Second), again: now.Before(own.retryAt), first: now.Sub(own.retryAt) > time.Minute}
	own.retryAt = now.Add(e.wait)
	return admission{}, e
}

// addressBurst scales a caller's burst by the ratio of the two rates, so that one caller cannot exhaust its address's burst.
func addressBurst(burst int, ownRate, sharedRate float64) int {
	if ownRate == 0 || sharedRate < ownRate {
		return burst
	}
	return int(float64(burst) * sharedRate / ownRate)
}
