package transport

import (
	"log/slog"
	"maps"
	"slices"

	"github.com/starlingdeploy/starling/pki"
)

// Streams last, those of Raft for ever. If they outlived the certificates that they began with, a leader whom nobody can dial any
// more would go on leading.

func (e *Endpoint) openLinks() []*link {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Collect(maps.Keys(e.links))
}

// expelExpired closes the connections on which a certificate has expired.
func (e *Endpoint) expelExpired() {
	for _, l := range e.openLinks() {
		if e.cfg.now().After(l.expires) {
			if l.raft.Load() {
				e.warn("closed a Raft connection: a certificate has expired", slog.Any("peer", l.peer), slog.Time("expired", l.expires))
			}
			l.close(codeExpired, "a certificate has expired: reconnect")
		}
	}
}

// expelOutdated closes the connections of peers that are trusted no more, and those of Raft if other servers have yet to judge
// this one's new certificate.
func (e *Endpoint) expelOutdated(old, now *pki.Credentials) {
	otherTrust, otherLeaf := old.Trust().ID() != now.Trust().ID(), !old.Leaf.Equal(now.Leaf)
	for _, l := range e.openLinks() {
		if otherLeaf && l.raft.Load() {
			l.close(codeExpired, "the certificate was replaced: reconnect")
			continue
		}
		if !otherTrust {
			continue
		}
		var chain [][]byte
		for _, cert := range l.quic.ConnectionState().TLS.PeerCertificates {
			chain = append(chain, cert.Raw)
		}
		if _, err := now.Verify(chain, e.cfg.now()); err != nil {
			l.close(codeExpired, "the certificate of this connection is no longer trusted: reconnect")
		}
	}
}
