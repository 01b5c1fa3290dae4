package cli

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	maxShownAddresses = 5
	maxListedMachines = 2000 // a larger app's endpoints take too long to download after every deployment
	addressesTimeout  = 5 * time.Second
)

// addressesText says where the app of a successful deployment answers. If that is unknown, it names the command that
// lists the addresses, which also reports any error. It is empty if no program was started.
func addressesText(cmd *cobra.Command, c *client.Client, d *starling.Deployment) string {
	spec := &d.Spec.Deploy
	parts := slices.DeleteFunc(spec.Parts(), func(p starling.Part) bool { return !p.Serves() })
	if d.Machines.Healthy == 0 || d.RevertedBy != "" || len(parts) == 0 || !spec.Supervised() && spec.SystemdUnit == "" {
		return ""
	}
	command := "starling app endpoints " + d.App + serverFlags(cmd)
	unknown := fmt.Sprintf("To see where %s answers: %s\n", d.App, command)
	if d.Machines.Target > maxListedMachines || len(d.UnreachableRegions) > 0 {
		return unknown
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), addressesTimeout)
	defer cancel()
	all, err := c.Endpoints(ctx, d.App, "")
	lines := addressLines(all.List, parts)
	if err != nil || len(lines) == 0 {
		return unknown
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
	return firstPageWarning(ctx, d, all.List) + heading + "\n  " + strings.Join(lines, "\n  ") + "\n"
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
		lines = append(lines, oneLine(address+"  "+label))
	}
	return lines
}
