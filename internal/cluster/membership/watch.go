package membership

import (
	"time"

	"github.com/hashicorp/serf/serf"
)

// coalescePerMember bounds the CPU time of readers, which process all members after each signal.
const coalescePerMember = 300 * time.Microsecond

// watch drains Serf's events, which would stall it otherwise, verifies failures, and signals changes of members. It
// signals less often in a large pool, and during a flood on a busy host. It ends when Serf has shut down.
func (p *Pool) watch(events <-chan serf.Event) {
	defer p.signal()
	v := newVerifier()
	var signal, verify, isolation <-chan time.Time
	if p.conf.Profile == ProfileCell {
		isolation = time.Tick(minSilence)
	}
	for {
		changed := false
		select {
		case e := <-events:
			switch e := e.(type) {
			case serf.UserEvent:
				p.hear(e)
			case *serf.Query:
				p.answer(e)
			case serf.MemberEvent:
				changed = p.conf.Cell == "" || p.apply(e, v)
			}
		case seq := <-p.sockets.acks:
			if name := v.answer(seq, time.Now()); name != "" {
				p.table.setState(name, StateAlive)
				changed = true
			}
		case <-isolation:
			p.suspectAllIfAlone(v)
		case <-verify:
			verify, changed = nil, p.verify(v)
		case <-signal:
			signal = nil
			p.signal()
		case <-p.serf.ShutdownCh():
			return
		}
		if changed && signal == nil {
			signal = time.After(max(changeCoalesce, time.Duration(p.table.size())*coalescePerMember, p.sockets.pacer.due()))
		}
		if verify == nil && len(v.byName) > 0 {
			verify = time.After(verifyTick)
		}
	}
}

// apply updates a cell's table, and reports whether that may have changed it.
func (p *Pool) apply(e serf.MemberEvent, v *verifier) (changed bool) {
	p.events.Add(1)
	for _, m := range e.Members {
		if a := v.byName[m.Name]; a != nil && a.aliveInSerf && e.Type == serf.EventMemberFailed {
			a.aliveInSerf = false
			continue
		}
		v.forget(m.Name)
		switch {
		case e.Type == serf.EventMemberFailed && p.conf.Profile == ProfileCell: // other profiles compress the answers
			v.accuse(m.Name, p.table.get(m.Name).addr, time.Now())
			continue
		case e.Type == serf.EventMemberReap:
			p.table.remove(m.Name)
		default:
			p.table.put(&m)
		}
		changed = true
	}
	return changed
}

// verify sends the pings that are due, and reports whether members have failed.
func (p *Pool) verify(v *verifier) bool {
	ping, failed, answering := v.tick(time.Now())
	p.misjudged.Store(&answering)
	p.sockets.wantAcks.Store(len(v.byName) > 0)
	for _, a := range ping {
		if err := p.sockets.ping(a.addr, a.name, a.seq); err != nil {
			p.logger.Debug("cannot ping a member", "member", a.name, "error", err)
		}
	}
	for _, a := range failed {
		p.logger.Info(FailedMessage, "member", a.name)
		p.table.setState(a.name, StateFailed)
	}
	return len(failed) > 0
}
