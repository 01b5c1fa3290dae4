package appio

import (
	"net"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// setListenAddresses completes each endpoint from the settings of the release that it runs.
func setListenAddresses(v raftfsm.View, app string, list []starling.Endpoint) {
	byRelease := map[string]map[string]string{}
	for i := range list {
		e := &list[i]
		if byRelease[e.Release] == nil {
			byRelease[e.Release] = listenAddresses(releaseParts(v, app, e.Release))
		}
		e.ListenAddress = byRelease[e.Release][e.Process]
	}
}

// releaseParts returns nil if this region has no record of the deployment or its release.
func releaseParts(v raftfsm.View, app, deployment string) []starling.Part {
	for _, r := range v.Releases(app) {
		if r.Deployment == deployment {
			return r.Deploy.Parts()
		}
	}
	if d, ok := v.Deployment(deployment); ok && d.App == app {
		return d.Spec.Deploy.Parts()
	}
	return nil
}

func listenAddresses(parts []starling.Part) map[string]string {
	byProcess := map[string]string{}
	for _, p := range parts {
		if ip := net.ParseIP(p.Deploy.ListenAddress); ip != nil && !ip.IsUnspecified() {
			byProcess[p.Name()] = ip.String()
		}
	}
	return byProcess
}
