package cli

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const firstPageTimeout = 2 * time.Second

// firstPageWarning requests / once from an HTTP server whose health check does not, and warns if it answers with an error.
// Only apps with a traffic block get the request, so those of earlier releases do not.
func firstPageWarning(ctx context.Context, d *starling.Deployment, endpoints []starling.Endpoint) string {
	if d.Spec.Deploy.Strategy.Traffic == nil {
		return ""
	}
	for _, part := range d.Spec.Deploy.Parts() {
		spec := &part.Deploy
		i := slices.IndexFunc(endpoints, func(e starling.Endpoint) bool {
			return e.Process == part.Name() && e.Port != 0 && e.Health == starling.EndpointHealthy
		})
		if i < 0 || spec.Health == nil || spec.Health.TCP == "" && spec.HasHTTPProxy() || spec.ListenAddress != "" || spec.ProxyProtocolOf("").Protocol != starling.ProxyHTTP {
			continue
		}
		url := "http://" + net.JoinHostPort(endpoints[i].Address, strconv.Itoa(endpoints[i].Port)) + "/"
		status := pageStatus(ctx, url, nil)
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
	return pageStatus(ctx, url, &protocols) != http.StatusBadGateway
}

// pageStatus returns 0 if there is no answer, because machines need not be reachable from here. It follows no redirect.
func pageStatus(ctx context.Context, url string, protocols *http.Protocols) int {
	ctx, cancel := context.WithTimeout(ctx, firstPageTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return 0
	}
	req.Header.Set("Accept", "text/html, */*")
	req.Header.Set("User-Agent", "starling") // the proxy does not count these
	res, err := (&http.Transport{DisableKeepAlives: true, Protocols: protocols}).RoundTrip(req)
	if err != nil {
		return 0
	}
	defer res.Body.Close()
	return res.StatusCode
}
