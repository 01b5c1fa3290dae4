package client

import (
	"net/http"
	"slices"
	"sync"
)

// maxBulkTransports is the number of concurrent chunk transfers beyond which they share transports.
const maxBulkTransports = 64

// bulkPool gives each concurrent chunk transfer its own persistent connection. A single http.Transport would put all
// HTTP/2 requests under one flow-control window and one congestion window, which limit throughput on a long link.
type bulkPool struct {
	template *http.Transport

	mu      sync.Mutex
	clients [maxBulkTransports]*http.Client // created on first use
	users   [maxBulkTransports]int
}

// forChunk returns the client for one chunk transfer, and a function to call when that has ended.
func (c *Client) forChunk() (_ *Client, release func()) {
	p := c.bulk
	if p == nil {
		return c, func() {}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.Index(p.users[:], slices.Min(p.users[:]))
	if p.clients[i] == nil {
		p.clients[i] = &http.Client{Transport: p.template.Clone()}
	}
	p.users[i]++
	out := *c
	out.http = p.clients[i]
	return &out, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.users[i]--
	}
}

// closeIdle closes the client's unused connections. p may be nil.
func (p *bulkPool) closeIdle() {
	if p == nil {
		return
	}
	p.template.CloseIdleConnections()
	p.mu.Lock()
	clients := p.clients
	p.mu.Unlock()
	for _, c := range clients {
		if c != nil {
			c.CloseIdleConnections()
		}
	}
}
