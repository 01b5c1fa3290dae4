package route

import (
	"context"
	"net"
	"net/http"
	"sync"
)

// regionPools keeps the streams to each region apart. An http.Transport pools streams by address, and would reuse
// one that was verified for one region in a request for another.
type regionPools struct {
	mu    sync.Mutex
	pools map[string]*http.Transport // only of regions that had a known address
}

// inRegion returns a transport to the server at addr, which fails without sending if that is no server of the region.
func (s *Router) inRegion(region, addr string) http.RoundTripper {
	if s.cfg.DialRegion == nil {
		return s.At(addr)
	}
	s.regions.mu.Lock()
	defer s.regions.mu.Unlock()
	pool := s.regions.pools[region]
	if pool == nil {
		pool = s.cfg.Transport.Clone()
		pool.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
			return s.cfg.DialRegion(ctx, region, addr)
		}
		s.regions.pools[region] = pool
	}
	return toServer{pool, addr}
}

// CloseIdleConnections closes the unused streams to other regions.
func (s *Router) CloseIdleConnections() {
	s.regions.mu.Lock()
	defer s.regions.mu.Unlock()
	for _, pool := range s.regions.pools {
		pool.CloseIdleConnections()
	}
}
