package route_test

import (
	"context"
	"net"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestAddressTakenByAnotherRegionIsSkipped(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w, others := servertest.NewWire(), []string{"ap", "eu"}
		for _, region := range others {
			w.Serve(t, region+":1", servertest.NewBench(t, region, func(*server.Config) {}).Server.RPC())
		}
		dial := w.Dialer(servertest.Identity(servertest.USServer))
		router := servertest.NewBench(t, "us", func(c *server.Config) {
			c.Regions, c.DialControl = map[string][]string{"ap": {"ap:1"}, "eu": {"ap:1", "eu:1"}}, dial
			c.DialRegion = func(ctx context.Context, region, addr string) (net.Conn, error) {
				if addr != region+":1" {
					return nil, starling.ErrUnavailable
				}
				return dial(ctx, addr)
			}
		}).Server.Replica.Router
		defer router.CloseIdleConnections()
		for _, region := range others { // the first call leaves an idle stream to ap:1
			if st, err := rpc.NewClient(router.ToRegion(region, nil)).Status(t.Context()); err != nil || st.Region != region {
				t.Errorf("a call for %s was answered by %q: %v", region, st.Region, err)
			}
		}
	})
}
