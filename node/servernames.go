package node

import (
	"errors"
	"net"
	"net/http"
	"slices"
	"time"
)

const serverWarningEvery = time.Minute

// followNames sends a cell's request to one server. If that cannot be reached it tries the DNS names in the agent
// file, because a cell knows its servers only by address, and all of them may have moved.
type followNames struct {
	p    *Process
	addr string
}

// RoundTrip implements http.RoundTripper.
func (f followNames) RoundTrip(req *http.Request) (*http.Response, error) {
	res, err := oneServer{f.p.toServers, f.addr}.RoundTrip(req)
	for _, name := range f.names() {
		if !errors.Is(err, errUndelivered) && !errors.Is(err, errSilent) || req.Context().Err() != nil {
			break
		}
		res, err = oneServer{f.p.toServers, name}.RoundTrip(req)
	}
	if errors.Is(err, errUndelivered) {
		now, last := time.Now().Unix(), f.p.serverWarnedAt.Load()
		if now-last >= int64(serverWarningEvery.Seconds()) && f.p.serverWarnedAt.CompareAndSwap(last, now) {
			f.p.log.Warn("cannot reach a server; retrying", "server", f.addr, "error", err)
		}
	}
	return res, err
}

func (f followNames) names() []string {
	return slices.DeleteFunc(f.p.turned(f.p.live.Load().servers), func(addr string) bool {
		host, _, err := net.SplitHostPort(addr)
		return err != nil || addr == f.addr || net.ParseIP(host) != nil
	})
}
