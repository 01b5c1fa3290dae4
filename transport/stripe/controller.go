package stripe

import (
	"math"
	"time"
)

// Bounds of one group.
const (
	initialSubflows    = 16
	maxSubflows        = 256
	initialWindowBytes = 512 << 10
	initialRate        = 8 << 20 // bytes per second; limits the initial window on short paths
	minWindowBytes     = 8 << 10
	maxWindowBytes     = 96 << 20

	// congestionLoss is the loss rate above which a queue is assumed to overflow. Less is taken as random loss.
	congestionLoss = 0.02
	recoveryRounds = 3
	// subflowBytes is the most for one subflow to keep in flight: a busy receiver queues only 256 packets per connection.
	subflowBytes = 256 << 10
	packetBytes  = 1400
	// burstBytes is what quic-go sends without pacing, at the smallest packet size.
	burstBytes = 11 << 10
	// fairnessBytes is added to the window in each round, so that groups that share a bottleneck converge.
	fairnessBytes = 512
	// lossHistoryPackets is roughly how many packets the reported loss rate covers.
	lossHistoryPackets = 50_000
)

// round is what the sender observed during about one round trip.
type round struct {
	duration    time.Duration
	rtt         time.Duration // smallest sample of the round's second half
	sent, lost  int64         // packets
	ackedBytes  int64
	windowWait  time.Duration // data waited for the window or for pacing
	subflowWait time.Duration // data waited for a free subflow
	subflows    int           // open at the end
}

// controller paces a group at one window per round trip, and sizes the window so that a short queue stands
// at the bottleneck. It is a proportional-integral controller on the queueing delay: pacingRate is the
// proportional part, update the integral part. It asks for more subflows while they are what limits the rate.
type controller struct {
	window   float64 // bytes
	previous float64 // window of the round before, which this round's samples reflect
	subflows int     // wanted
	baseRTT  time.Duration
	queue    time.Duration // current queueing delay
	startup  bool
	recovery int // rounds left in which losses still stem from the last overflow
	probes   int // consecutive rounds in which the window grew and no queue formed

	// The window and the queueing delay when the delay last rose above its target; zero while it is below.
	backoffWindow float64
	backoffQueue  time.Duration

	loss       lossRate
	randomLoss lossRate // of rounds without a long queue or a burst of losses
}

// lossRate is a moving average over packets.
type lossRate struct{ sent, lost float64 }

func (l *lossRate) add(r round) {
	decay := lossHistoryPackets / float64(lossHistoryPackets+r.sent)
	l.sent, l.lost = l.sent*decay+float64(r.sent), l.lost*decay+float64(r.lost)
}

func (l *lossRate) rate() float64 { return min(max(l.lost, 0)/max(l.sent, 1), 1) }

// subflowsFor returns how many Reno connections keep bytes in flight at this loss rate.
// Each keeps about 1.2/sqrt(loss) packets (Mathis et al., 1997).
func (l *lossRate) subflowsFor(bytes float64) int {
	return int(bytes / packetBytes * math.Sqrt(l.rate()) / 1.2)
}

func newController(baseRTT time.Duration) controller {
	baseRTT = max(baseRTT, time.Millisecond)
	window := min(initialWindowBytes, initialRate*baseRTT.Seconds())
	return controller{window: window, previous: window, subflows: initialSubflows, baseRTT: baseRTT, startup: true}
}

// target is the queueing delay that the controller aims for.
func (c *controller) target() time.Duration { return 10*time.Millisecond + c.baseRTT/20 }

// sample records one round-trip measurement.
func (c *controller) sample(rtt time.Duration) {
	// A busy processor delays single samples, so the estimate rises slowly and falls at once.
	queue := max(rtt-c.baseRTT, 0)
	c.queue = min(queue, c.queue+(queue-c.queue)/8)
}

// pacingRate is in bytes per second.
func (c *controller) pacingRate() float64 { return c.window / (c.baseRTT + c.queue/2).Seconds() }

// segmentSize keeps segments well below a subflow's congestion window. A larger one would wait
// inside its connection and leave later than the pacing rate says.
func (c *controller) segmentSize() int {
	return min(max(int(c.window)/max(c.randomLoss.subflowsFor(c.window), initialSubflows)/4, burstBytes), segmentBytes)
}

// maxInFlight leaves room for segments whose acknowledgement waits for a retransmission.
func (c *controller) maxInFlight() int64 { return int64(2.5*c.window) + segmentBytes }

func (c *controller) update(r round) {
	c.loss.add(r)
	c.baseRTT = max(min(c.baseRTT, r.rtt), time.Millisecond)
	queue := r.rtt - c.baseRTT
	overflow := float64(r.lost) > congestionLoss*float64(r.sent)+3
	delivered := float64(r.ackedBytes) * float64(c.baseRTT) / float64(r.duration)
	corrected := c.window*(1+0.1*float64(c.target()-queue)/float64(r.rtt)) + fairnessBytes

	c.recovery = max(c.recovery-1, 0)

	next := c.window
	switch {
	case overflow && c.recovery > 0:
	case overflow:
		c.recovery = recoveryRounds
		arrived := c.previous * max(1-float64(r.lost)/float64(r.sent+1), 0.6)
		next = min(c.window, 0.95*arrived)
		if c.startup {
			next = min(next, 0.75*c.previous)
		}
	case queue > 3*c.target(), c.startup && queue > c.target():
		next = min(c.window, corrected, max(delivered, 0.7*c.previous))
	case queue > c.target():
		next = corrected
	case r.windowWait < r.duration/2, !c.startup && r.windowWait < r.duration*8/10, r.subflowWait > r.duration/4: // the window is not the limit
	case queue > c.target()/2:
		next = corrected
	case c.startup:
		next = 1.6 * c.window
	default:
		c.probes++
		next = c.window*(1+min(0.005*float64(c.probes), 0.25)) + fairnessBytes
	}
	if overflow || queue > c.target()/2 {
		c.probes = 0
	}
	c.startup = c.startup && !overflow && queue <= c.target()
	if !overflow && c.recovery == 0 {
		if queue <= c.target()*3/2 && r.lost <= r.sent/100+2 {
			c.randomLoss.add(r)
		}
		c.growSubflows(r, min(next, delivered))
	}
	c.trackBaseRTT(queue, overflow)
	c.previous, c.window = c.window, min(max(next, minWindowBytes), maxWindowBytes)
}

// growSubflows asks for enough subflows to keep bytes in flight despite random loss, and for more if segments
// still wait. A busy processor makes them wait too, and more subflows would not help there, so that increase is limited.
func (c *controller) growSubflows(r round, bytes float64) {
	wanted := max(c.randomLoss.subflowsFor(bytes), int(bytes/subflowBytes))
	if r.subflowWait > r.duration/10 && r.subflows >= c.subflows {
		wanted = max(wanted, min(c.subflows*3/2, max(2*wanted, c.loss.subflowsFor(bytes)/2)))
	}
	c.subflows = min(max(c.subflows, wanted), maxSubflows)
}

// trackBaseRTT accepts a higher base round trip if halving the window did not reduce the delay. The
// route has changed then, or other traffic keeps the queue full, and backing off further would starve this group.
func (c *controller) trackBaseRTT(queue time.Duration, overflow bool) {
	switch {
	case overflow || queue <= c.target():
		c.backoffWindow, c.backoffQueue = 0, 0
	case c.backoffWindow == 0 || queue < c.backoffQueue*3/4:
		c.backoffWindow, c.backoffQueue = c.previous, queue
	case c.previous <= c.backoffWindow/2:
		c.baseRTT += min(queue, c.backoffQueue)
		c.startup = true
		c.backoffWindow, c.backoffQueue = 0, 0
	}
}
