package view

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const maxShownAddresses = 5

// Addresses says where the app of d answers, or is empty if no endpoint is healthy. command lists all of them.
func Addresses(d *starling.Deployment, parts []starling.Part, endpoints []starling.Endpoint, command string) string {
	lines := addressLines(endpoints, parts)
	if len(lines) == 0 {
		return ""
	}
	if more := len(lines) - maxShownAddresses; more > 0 {
		lines = append(lines[:maxShownAddresses], fmt.Sprintf("and %d more: %s", more, command))
	} else if len(lines) < d.Machines.Healthy {
		lines = append(lines, "for other machines: "+command)
	}
	heading := d.App + " answers at:"
	if !slices.ContainsFunc(parts, knownToListen) {
		heading = "If " + d.App + " listens on $PORT, it answers at:"
	}
	return heading + "\n  " + strings.Join(lines, "\n  ") + "\n"
}

// URLs lists an app's addresses at the ingress, or is empty if it has none.
func URLs(routes []starling.IngressRoute) string {
	if len(routes) == 0 {
		return ""
	}
	lines := []string{"Through the ingress:"}
	for _, r := range routes {
		lines = append(lines, "  https://"+OneLine(r.Host))
	}
	return strings.Join(lines, "\n") + "\n"
}

// Doubts names the machines that are slow or run a rejected release, and says whether they get visitors.
func Doubts(list []starling.Endpoint) (text string) {
	reasons := map[starling.EndpointDoubt]string{
		starling.DoubtSlow: "it does not answer in time", starling.DoubtRejected: "it has not switched back from a release that was rejected",
	}
	list = slices.DeleteFunc(slices.Clone(list), func(e starling.Endpoint) bool { return reasons[e.Doubt] == "" })
	for _, e := range list[:min(len(list), maxShownAddresses)] {
		format := "warning: %s gets no visitors, because %s\n"
		if e.GetsVisitors {
			format = "warning: %s gets visitors only for lack of a better machine: %s\n"
		}
		text += fmt.Sprintf(format, OneLine(strings.TrimSpace(e.Machine+" "+e.Process)), reasons[e.Doubt])
	}
	if more := len(list) - maxShownAddresses; more > 0 {
		text += fmt.Sprintf("and %d more\n", more)
	}
	return text
}

func knownToListen(p starling.Part) bool {
	return p.Deploy.Switch == starling.SwitchProxy || p.Deploy.Health != nil && len(p.Deploy.Health.Exec) == 0
}

// addressLines returns the address and machine of each healthy endpoint. The address is a URL if the port speaks HTTP.
func addressLines(endpoints []starling.Endpoint, parts []starling.Part) []string {
	var lines []string
	for _, e := range endpoints {
		i := slices.IndexFunc(parts, func(p starling.Part) bool { return p.Name() == e.Process })
		if i < 0 || e.Port == 0 || e.Health != starling.EndpointHealthy {
			continue
		}
		spec, host, label := &parts[i].Deploy, e.Address, strings.TrimSpace(e.Machine+" "+e.Process)
		if ip := net.ParseIP(spec.ListenAddress); ip != nil && !ip.IsUnspecified() {
			host = spec.ListenAddress
			if ip.IsLoopback() && !net.ParseIP(e.Address).IsLoopback() {
				label += " (only from that machine)"
			}
		}
		address := net.JoinHostPort(host, strconv.Itoa(e.Port))
		if spec.ProxyProtocolOf("").Protocol == starling.ProxyHTTP {
			address = "http://" + address
		}
		lines = append(lines, OneLine(address+"  "+label))
	}
	return lines
}
