package follow

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	MaxListedMachines = 2000 // a larger app's endpoints take too long to download after every deployment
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
	listCommand := "starling app endpoints " + d.App + command.ServerFlags(cmd)
	unknown := fmt.Sprintf("To see where %s answers: %s\n", d.App, listCommand)
	ctx, cancel := context.WithTimeout(cmd.Context(), addressesTimeout)
	defer cancel()
	var urls string
	if len(d.Spec.HostsAt) > 0 {
		routes, err := c.IngressRoutes(ctx, d.App)
		if err != nil {
			return unknown
		}
		urls = view.URLs(routes)
	}
	if d.Machines.Target > MaxListedMachines || len(d.UnreachableRegions) > 0 {
		return unknown + urls
	}
	all, err := c.Endpoints(ctx, d.App, "")
	text := view.Addresses(d, parts, all.List, listCommand)
	if err != nil || text == "" {
		return unknown + urls
	}
	return firstPageWarning(ctx, d, all.List) + text + urls
}

const firstPageTimeout = 2 * time.Second

// firstPageWarning requests / once from an HTTP server whose health check does not, and warns if it answers with an error.
func firstPageWarning(ctx context.Context, d *starling.Deployment, endpoints []starling.Endpoint) string {
	for _, part := range d.Spec.Deploy.Parts() {
		spec := &part.Deploy
		i := slices.IndexFunc(endpoints, func(e starling.Endpoint) bool {
			return e.Process == part.Name() && e.Port != 0 && e.Health == starling.EndpointHealthy
		})
		if i < 0 || spec.Health == nil || spec.Health.TCP == "" && spec.HasHTTPProxy() || spec.ListenAddress != "" || spec.ProxyProtocolOf("").Protocol != starling.ProxyHTTP {
			continue
		}
		url := "http://" + net.JoinHostPort(endpoints[i].Address, strconv.Itoa(endpoints[i].Port)) + "/"
		status := pageStatus(ctx, url, d.Spec.Deploy.HostOf(part.Process), nil)
		if status == http.StatusBadGateway && speaksHTTP2(ctx, url) {
			break
		}
		check, failed := "health check", status >= http.StatusInternalServerError // an API with a health route may have no page at /
		if spec.Health.TCP != "" {
			check, failed = "TCP health check", failed || status == http.StatusBadRequest || status == http.StatusNotFound
		}
		if failed {
			return fmt.Sprintf("warning: %s answers %d %s, which the %s does not notice.\n"+
				"  If that is wrong, see starling logs %s. Set health.http to a page that must work.\n", view.OneLine(url), status, http.StatusText(status), check, d.App)
		}
		break
	}
	return ""
}

// speaksHTTP2 recognizes a gRPC server, for which the proxy answers HTTP/1 requests with 502. Some reset a stream that is no call.
func speaksHTTP2(ctx context.Context, url string) bool {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	return pageStatus(ctx, url, "", &protocols) != http.StatusBadGateway
}

// pageStatus returns 0 if there is no answer, because machines need not be reachable from here. It follows no redirect.
func pageStatus(ctx context.Context, url, host string, protocols *http.Protocols) int {
	ctx, cancel := context.WithTimeout(ctx, firstPageTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return 0
	}
	req.Host = host // empty: that of the URL
	req.Header.Set("Accept", "text/html, */*")
	req.Header.Set("User-Agent", "starling") // the proxy does not count these
	res, err := (&http.Transport{DisableKeepAlives: true, Protocols: protocols}).RoundTrip(req)
	if err != nil {
		return 0
	}
	defer res.Body.Close()
	return res.StatusCode
}
