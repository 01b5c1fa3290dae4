package transport

import (
	"log/slog"
	"maps"
	"slices"

	"github.com/starlingdeploy/starling/pki"
)

// Streams are long-lived, and Raft's never end. If they outlived their certificates, a leader that no peer can dial any
// more would remain the leader.

func (e *Endpoint) openLinks() []*link {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Collect(maps.Keys(e.links))
}

// expelExpired closes the connections on which a certificate has expired.
func (e *Endpoint) expelExpired() {
	e.expelReplaced() // a handshake may have been in progress during SetCredentials
	for _, l := range e.openLinks() {
		if e.cfg.now().After(l.expires) {
			if l.raft.Load() {
				e.warn("closed a Raft connection: a certificate has expired", slog.Any("peer", l.peer), slog.Time("expired", l.expires))
			}
			l.close(codeExpired, "a certificate has expired: reconnect")
		}
	}
}

// expelReplaced closes Raft connections that use a previous certificate of this node, so that the other servers verify
// the current one.
func (e *Endpoint) expelReplaced() {
	for _, l := range e.openLinks() {
		if l.raft.Load() && !l.leaf.Equal(e.credentials.Load().Leaf) {
			l.close(codeExpired, "the certificate was replaced: reconnect")
		}
	}
}

// expelOutdated closes what expelReplaced does, and the connections of peers that are no longer trusted.
func (e *Endpoint) expelOutdated(old, now *pki.Credentials) {
	e.expelReplaced()
	if old.Trust().ID() == now.Trust().ID() {
		return
	}
	for _, l := range e.openLinks() {
		var chain [][]byte
		for _, cert := range l.quic.ConnectionState().TLS.PeerCertificates {
			chain = append(chain, cert.Raw)
		}
		if _, err := now.Verify(chain, e.cfg.now()); err != nil {
			l.close(codeExpired, "the certificate of this connection is no longer trusted: reconnect")
		}
	}
}
