package agent

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestBrokenFirstPageFailsARelease(t *testing.T) {
	_, m := sharing(t)
	analysed := func(g *starling.Goal) {
		g.Deploy.Proxy, g.Deploy.Strategy.Traffic = &starling.Proxy{Protocol: starling.ProxyHTTP}, &starling.TrafficAnalysis{}
	}
	m.deploy(smallFiles("v2", "ok"), starling.MachineHealthy, proxied, tcpCheck, analysed)
	defer m.watch(m.version, "v2")()
	m.deploy(smallFiles("v3", "broken-page"), starling.MachineFailed, proxied, tcpCheck, analysed, failsSoon)

	onlyByName := smallFiles("v4", "broken-page")
	onlyByName["site"] = []byte("shop.example")
	m.deploy(onlyByName, starling.MachineFailed, proxied, tcpCheck, analysed, failsSoon, func(g *starling.Goal) { g.Deploy.Hosts = []string{"shop.example"} })
}
