package membership

import (
	"fmt"
	"strings"
	"testing"
	"time"

	metrics "github.com/hashicorp/go-metrics/compat"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// Every packet of gossip fits a path with an MTU of 1,280, also where there is much to tell.
func TestGossipFitsSmallPaths(t *testing.T) {
	const headers, leastMTU = 40 + 8, 1280 // of IPv6 and UDP
	sink := metrics.NewInmemSink(time.Hour, 2*time.Hour)
	conf := metrics.DefaultConfig("size")
	conf.EnableHostname, conf.EnableRuntimeMetrics = false, false
	if _, err := metrics.NewGlobal(conf, sink); err != nil {
		t.Fatal(err)
	}
	const members = 8
	var pools []*Pool
	for i := range members {
		c := cellConfig(fmt.Sprintf("m%d", i))
		c.Profile = ProfileCell // which does not compress
		c.Node.Tags = map[string]string{"note": strings.Repeat("x", 40*i)}
		if i > 0 {
			c.Join = []string{pools[0].Addr()}
		}
		pools = append(pools, start(t, c))
	}
	for _, p := range pools {
		awaitPool(t, p, "all members", func() bool { return alive(p) == members })
	}
	largest := 0.0
	// Joins fill a packet only if they happen close together, so add events until one is full.
	testenv.Until(t, time.Minute, "a packet is nearly full", func() bool {
		for range 20 {
			if err := pools[0].serf.UserEvent("filler", make([]byte, 20), false); err != nil {
				t.Fatal(err)
			}
		}
		for _, interval := range sink.Data() {
			for name, c := range interval.Counters {
				if strings.HasPrefix(name, "size.memberlist.udp.sent") {
					largest = max(largest, c.Max)
				}
			}
		}
		return largest >= 1100
	})
	if largest > leastMTU-headers {
		t.Errorf("the largest packet has %.0f bytes, want about as much as there is room for, %d", largest, leastMTU-headers)
	}
	t.Logf("the largest packet has %.0f bytes", largest)
}
