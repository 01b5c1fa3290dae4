package node

import (
	"net/http"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestTakeoverAfterIsOffByDefault(t *testing.T) {
	c := Config{Server: &ServerBlock{}}
	if after, err := c.takeoverAfter(); after != 0 || err != nil {
		t.Errorf("%s, %v", after, err)
	}
}

func TestPortZeroIsNotReplacedByTheDefault(t *testing.T) {
	var s settings
	c := Config{Bind: "127.0.0.1", Ports: &Ports{HTTP: new(0), QUIC: new(0), Gossip: new(0), Cell: new(0)}}
	c.readPorts(&s, c.Bind)
	if free := "127.0.0.1:0"; s.httpAddr != free || s.quicAddr != free || s.gossipAddr != free || s.cellPort != 0 {
		t.Errorf("HTTP %s, QUIC %s, gossip %s, cell %d", s.httpAddr, s.quicAddr, s.gossipAddr, s.cellPort)
	}
}

func TestRequestsToServersAndPeersUseNoProxy(t *testing.T) {
	p := &Process{cfg: &settings{}}
	for to, via := range map[string]http.RoundTripper{"servers": p.newAnyServer().base, "peers": p.peer(starling.Node{}).HTTP.Transport} {
		if tr, ok := via.(*http.Transport); !ok || tr.Proxy != nil || tr.DialContext == nil {
			t.Errorf("requests to %s may use a proxy", to)
		}
	}
}
