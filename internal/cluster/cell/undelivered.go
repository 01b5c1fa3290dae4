package cell

import (
	"cmp"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Members post only changes, so the speaker cannot tell an idle member from one that a firewall keeps from posting. A member
// whose posts keep failing therefore says so in gossip. It stays a target, and its endpoints stay healthy while its apps are,
// because the fault may be the speaker's.

// undeliveredAfter is longer than gossip takes to find a dead speaker.
const undeliveredAfter = 35 * time.Second

// resignFor is how long a speaker that its members cannot reach stays out of elections. The time is fixed, because it
// cannot test whether they reach it again.
const resignFor = time.Hour

// resignIfUnreachable makes the speaker give up its role if most members cannot post to it, or if any cannot and it is cordoned.
func (b *Brain) resignIfUnreachable() {
	if b.speaker == nil || !b.speaker.speaking || b.speaker.slots == nil || b.feed == nil || b.word.Muted || b.now.Sub(b.speaker.since) < undeliveredAfter {
		return // before undeliveredAfter, the failures that members announce concern the previous speaker
	}
	if b.view.muted+1 >= min(maxMuted, b.view.alive) {
		return // too many members have resigned already, so another speaker is unlikely to help
	}
	if n := b.view.undelivered; 2*n > b.view.alive || n > 0 && slices.Contains(b.feed.Cordoned, b.node.Name) {
		b.word.Muted, b.resignedUntil = true, b.now.Add(resignFor)
	}
}

// Delivery says whether a member's reports reach the speaker.
type Delivery int

// The values of Delivery.
const (
	Delivered         Delivery = iota
	Undelivered                // a change of state is missing
	UndeliveredAiling          // and an app has become unhealthy
)

// postFailed updates the member's Delivery.
func (b *Brain) postFailed() {
	w := &b.own
	if w.failingSince = cmp.Or(w.failingSince, b.now); b.now.Sub(w.failingSince) < undeliveredAfter {
		return
	}
	b.word.Delivery = Delivered
	if b.view.muted >= min(maxMuted, b.view.alive) {
		return // no relay reaches a server, and a speaker without a roster refuses all posts
	}
	for _, r := range w.apps {
		switch {
		case !r.fresh || r.taken != nil && onlyProgress(*r.taken, &r.report):
		case r.report.Ailing || r.taken != nil && r.taken.Serves != nil && r.report.Serves == nil:
			b.word.Delivery = UndeliveredAiling
		default:
			b.word.Delivery = max(b.word.Delivery, Undelivered)
		}
	}
}

// postTaken records that the speaker has received these reports.
func (b *Brain) postTaken(reports []starling.MachineReport) {
	b.own.failingSince, b.word.Delivery = time.Time{}, Delivered
	for _, sent := range reports {
		if r := b.own.apps[sent.App]; r != nil {
			r.taken = &sent
		}
	}
}

// noteDeliveries marks the machines whose reports are outdated.
func (t *Tally) noteDeliveries(a *appTally) {
	for _, m := range slices.Concat(a.targets, a.leavers) {
		if e := m.entry; e.delivery != t.words[e.node].Delivery {
			if e.delivery = t.words[e.node].Delivery; e.serves != 0 {
				a.sumServing(e, e.addr)
			}
		}
	}
}

// addUndelivered counts the machines whose reports do not reach the speaker as ailing, but not against the release.
func (t *Tally) addUndelivered(a *appTally) {
	for _, m := range slices.Concat(a.targets, a.leavers) {
		e := m.entry
		counted := e.report.Generation == a.goal.Generation && (e.report.Ailing || e.report.State == starling.MachineFailed)
		if e.delivery != Delivered && !counted {
			sample := starling.FailureSample{
				Node: e.node, Region: t.region, Cause: starling.CauseUnreported,
				Reason: "its state is unknown, because its reports do not reach " + t.speaker + ": open the QUIC port (UDP) between them",
			}
			a.merged.Stability.Excused++
			a.merged.Ailing = a.merged.Ailing.Add(&starling.Ailing{Machines: 1, Samples: []starling.FailureSample{sample}})
		}
	}
}

// serving returns what the machine serves, or nil. It is marked as ailing if the machine has announced that in gossip.
func (e *entry) serving() *starling.Serving {
	if e.delivery != UndeliveredAiling || e.report.Serves == nil {
		return e.report.Serves
	}
	s := *e.report.Serves
	s.Ailing, s.Processes = true, slices.Clone(s.Processes)
	for i := range s.Processes {
		s.Processes[i].Ailing = true
	}
	return &s
}
