package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Machines with and without transport.tcp share one swarm.
func TestChunksTravelOverTCPWhereEnabled(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := newMonitored(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Machines: 3, TCP: true})
	without := c.w.Named("r1-machine-3")
	c.write(without.Config, strings.Replace(textOf(t, without.Config), "tcp = true", "tcp = false", 1))
	c.start()
	api, version := c.apis["r1"], 0
	c.eventually(3*time.Minute, func() error { // on an overloaded host, a first attempt may fall back
		version++
		c.succeeds(api, c.submit(api, c.staged(api, strings.Repeat(fmt.Sprint("v", version), 1000), starling.Strategy{})), 3)
		overTCP := 0.0
		for series, v := range c.scrape() {
			if !strings.HasPrefix(series, "starling_tcp_") {
				continue
			}
			if v > 0 && strings.Contains(series, without.Name) {
				t.Errorf("%s is %v", series, v)
			}
			if strings.HasPrefix(series, "starling_tcp_received_bytes_total") && strings.Contains(series, "machine") {
				overTCP += v
			}
		}
		if overTCP == 0 {
			return fmt.Errorf("no machine has received anything over TCP in %d deployments", version)
		}
		return nil
	})
}
