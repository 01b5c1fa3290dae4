package swarm

import "time"

const (
	// toleratedLag is the scheduling delay up to which a host counts as merely busy.
	toleratedLag = 50 * time.Millisecond
	// restGain is the pause after a request, in units of the delay beyond that.
	restGain = 40
	maxRest  = 5 * time.Second
	// maxDials bounds the handshakes under way. One that takes unusually long no longer counts.
	maxDials = 3
)

func (p *Peer) lagging(by time.Duration) {
	p.lag += (min(by, toleratedLag+maxRest/restGain) - p.lag) / 2
	p.refill = false
}

// restIfLagging starts a pause after a fetch or a dial has ended. A pause is never extended, so each is
// followed by one round of requests, however overloaded the host stays.
func (p *Peer) restIfLagging() {
	if p.lag <= toleratedLag || p.resting() {
		return
	}
	rest := restGain * (p.lag - toleratedLag)
	p.restUntil = p.now + rest/2 + time.Duration(p.draw()%uint64(rest/2+1))
	p.reviewAt(p.restUntil)
}

func (p *Peer) resting() bool { return p.now < p.restUntil }

// nextDial returns when s may be dialled, if fewer than maxDials are under way. The greater name of two waits for
// the lesser one's dial, which takes longer on overloaded hosts.
func (p *Peer) nextDial(s *source) time.Duration {
	if !s.dialing && s.dialFails == 0 && s.name < p.cfg.Self {
		return s.dialAt + p.slack()
	}
	return s.dialAt
}

// dialCountsUntil returns until when the dial to s counts against maxDials.
func (p *Peer) dialCountsUntil(s *source) time.Duration {
	if !s.dialing {
		return 0
	}
	return s.dialAt - dialTimeout + max(dialPatience, p.slack())
}
