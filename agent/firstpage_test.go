package agent

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestBrokenFirstPageFailsAReleaseFromDefaults5(t *testing.T) {
	_, m := sharing(t)
	analysed := func(g *starling.Goal) {
		g.Deploy.Proxy, g.Deploy.Strategy.Traffic = &starling.Proxy{Protocol: starling.ProxyHTTP}, &starling.TrafficAnalysis{}
	}
	m.deploy(smallFiles("v1", "broken-page"), starling.MachineHealthy, proxied, tcpCheck, analysed, follows(starling.Defaults4))
	m.deploy(smallFiles("v2", "ok"), starling.MachineHealthy, proxied, tcpCheck, analysed, withDefaults5)
	defer m.watch(m.version, "v2")()
	m.deploy(smallFiles("v3", "broken-page"), starling.MachineFailed, proxied, tcpCheck, analysed, withDefaults5, failsSoon)
}
