package proxy

import (
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	probeAfter   = 10 * time.Second // without any response since a request
	hungAfter    = 10 * time.Second // without a response to the probe
	probeTimeout = 30 * time.Second // a later response than hungAfter still shows that the backend works
)

// unanswered finds a backend that passes its health check, but answers no visitor. Open requests do not prove that, because
// they may be long polls, so the proxy sends one of its own. That request also notices the recovery, when visitors no longer come.
type unanswered struct {
	since   atomic.Pointer[time.Time] // of the first request after the last response; nil: none
	probing atomic.Bool
	failed  atomic.Pointer[time.Time] // the value of since during which a probe failed
}

func (u *unanswered) asked() {
	if u.since.Load() == nil {
		u.since.Store(new(time.Now()))
	}
}

func (u *unanswered) answered() { u.since.Store(nil) }

func (u *unanswered) hung() bool {
	since := u.since.Load()
	return since != nil && since == u.failed.Load()
}

// probeSilent starts the probes that are due, and reports whether all backends have failed their last one.
func (p *pool) probeSilent() (allHung bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.routes.Protocol != starling.ProxyHTTP {
		return false
	}
	for _, b := range p.backends {
		if since := b.unanswered.since.Load(); since != nil && time.Since(*since) >= probeAfter && !b.unanswered.probing.Swap(true) {
			go b.probe(since, p.routes.ProxyProtocol)
		}
	}
	return len(p.backends) > 0 && !slices.ContainsFunc(p.backends, func(b *backend) bool { return !b.unanswered.hung() })
}

// probe accepts any reaction, even a closed connection: the backend may speak only HTTP/2.
func (b *backend) probe(silentSince *time.Time, proxyProtocol bool) {
	defer b.unanswered.probing.Store(false)
	verdict := time.AfterFunc(hungAfter, func() { b.unanswered.failed.Store(silentSince) })
	c, err := net.DialTimeout("tcp", b.address, probeTimeout)
	if err == nil {
		defer c.Close()
		request := "HEAD / HTTP/1.1\r\nHost: " + b.address + "\r\nUser-Agent: starling\r\nConnection: close\r\n\r\n"
		if proxyProtocol {
			request = ProxyHeader(c.LocalAddr().(*net.TCPAddr).AddrPort(), c.RemoteAddr().(*net.TCPAddr).AddrPort()) + request
		}
		_, writeErr := io.WriteString(c, request)
		if err = errors.Join(writeErr, c.SetDeadline(time.Now().Add(probeTimeout))); err == nil {
			_, err = c.Read(make([]byte, 4096))
		}
	}
	if verdict.Stop(); !os.IsTimeout(err) {
		b.unanswered.answered()
	}
}
