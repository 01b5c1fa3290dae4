package membership

import (
	"math/rand/v2"
	"net/netip"
	"time"
)

// Serf accepts any member's claim that another is dead. When a partition heals, each side therefore hears that its own
// members have failed, and in a large cell the refutations take minutes. So a member of a cell counts as failed only
// while it also does not answer this member's own pings.
const (
	verifyTick      = 250 * time.Millisecond
	verifyPings     = 3                // unanswered ones confirm a failure
	verifyAgain     = 15 * time.Second // after an answer
	sampleEvery     = time.Second      // one failed member is pinged, to notice the end of an outage
	sweepEvery      = 2 * time.Second  // all are pinged when one has answered, at most this often
	maxPingsPerTick = 256

	firstPingSeq = 1 << 31 // memberlist counts its own pings from 0
)

// FailedMessage is logged with the attribute "member" when a cell's member has confirmed a failure.
const FailedMessage = "a member of the cell has failed"

// accused is a member that Serf lists as failed, or is about to.
type accused struct {
	name       string
	addr       netip.AddrPort
	seq        uint32
	unanswered int
	answered   bool // since it was accused, or last failed
	failed     bool
	pingAt     time.Time // zero: only as a sample or in a sweep

	aliveInSerf bool // see suspectAllIfAlone
}

// verifier decides which accused members to ping, and which have failed. It does no I/O. Pool.watch owns it.
type verifier struct {
	byName map[string]*accused
	bySeq  map[uint32]*accused
	seq    uint32

	sampleAt, sweepAt time.Time
	sweep             bool
}

func newVerifier() *verifier {
	return &verifier{byName: map[string]*accused{}, bySeq: map[uint32]*accused{}}
}

func (v *verifier) accuse(name string, addr netip.AddrPort, now time.Time) {
	v.forget(name)
	v.seq++
	a := &accused{name: name, addr: addr, seq: v.seq | firstPingSeq, pingAt: now}
	v.byName[name], v.bySeq[a.seq] = a, a
}

func (v *verifier) forget(name string) {
	if a := v.byName[name]; a != nil {
		v.sweep = v.sweep || a.failed
		delete(v.byName, name)
		delete(v.bySeq, a.seq)
	}
}

// answer takes the answer to a ping. It returns the member's name if it had counted as failed.
func (v *verifier) answer(seq uint32, now time.Time) (revived string) {
	a := v.bySeq[seq]
	if a == nil {
		return ""
	}
	if a.failed {
		revived, v.sweep = a.name, true
	}
	a.unanswered, a.answered, a.failed, a.pingAt = 0, true, false, now.Add(verifyAgain)
	if a.aliveInSerf { // no event would end the pings
		v.forget(a.name)
	}
	return revived
}

// tick returns the members to ping, those that have now failed, and the addresses of those that answer.
func (v *verifier) tick(now time.Time) (ping, failed []*accused, answering []netip.AddrPort) {
	sweep := v.sweep && !now.Before(v.sweepAt)
	if sweep {
		v.sweep, v.sweepAt = false, now.Add(sweepEvery)
	}
	var silent []*accused
	for _, a := range v.byName {
		if a.answered {
			answering = append(answering, a.addr)
		}
		if a.failed && sweep {
			a.pingAt = now
		}
		switch {
		case a.pingAt.IsZero():
			silent = append(silent, a)
		case now.Before(a.pingAt):
		case !a.failed && a.unanswered == verifyPings:
			a.failed, a.answered, a.pingAt = true, false, time.Time{}
			failed = append(failed, a)
		case len(ping) == maxPingsPerTick:
		case a.failed:
			a.pingAt, ping = time.Time{}, append(ping, a)
		default:
			a.unanswered, ping = a.unanswered+1, append(ping, a)
		}
	}
	if len(silent) > 0 && !now.Before(v.sampleAt) {
		v.sampleAt, ping = now.Add(sampleEvery), append(ping, silent[rand.IntN(len(silent))])
	}
	return ping, failed, answering
}
