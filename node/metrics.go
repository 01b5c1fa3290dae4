package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"runtime"
	"strings"

	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/internal/telemetry/metric"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxScrapes bounds the concurrent scrapes on each port.
const maxScrapes = 8

// MetricsBlock configures a listener that serves only Prometheus metrics, over plain HTTP and without a token.
type MetricsBlock struct {
	Listen string `hcl:"listen,optional"` // IP address and port; empty: there is none
}

func (c *Config) readMetrics(s *settings) error {
	if c.Metrics == nil || c.Metrics.Listen == "" {
		return nil
	}
	if at, err := netip.ParseAddrPort(c.Metrics.Listen); err != nil || at.Port() == 0 {
		return starling.Invalidf("metrics.listen", "%q: want an IP address and a port, such as 127.0.0.1:7474, or 0.0.0.0:7474 to listen on all interfaces", c.Metrics.Listen)
	}
	s.metricsAddr = c.Metrics.Listen
	return nil
}

// runMetrics registers the metrics common to all roles, and opens the metrics port if one is configured.
func (p *Process) runMetrics(ctx context.Context, g *errgroup.Group) error {
	err := errors.Join(
		p.metrics.Register(collectors.NewGoCollector()),
		p.metrics.Register(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{})),
		p.metrics.Register(metric.Readings(p.readings)),
	)
	if err != nil || p.cfg.metricsAddr == "" {
		return err
	}
	l, err := net.Listen("tcp", p.cfg.metricsAddr)
	if err != nil {
		return fmt.Errorf("metrics.listen: %w: use another address, or stop the process that is using it", err)
	}
	mux, h := http.NewServeMux(), p.metricsHandler()
	mux.Handle("GET /metrics", h)
	mux.Handle("GET /v1/metrics", h)
	g.Go(func() error { return serveHTTP(ctx, l, mux, p.log) })
	return nil
}

// metricsHandler serves the metrics. One that cannot be collected is logged and skipped.
func (p *Process) metricsHandler() http.Handler {
	return promhttp.HandlerFor(p.metrics, promhttp.HandlerOpts{
		ErrorLog: slog.NewLogLogger(p.log.Handler(), slog.LevelError), ErrorHandling: promhttp.ContinueOnError, MaxRequestsInFlight: maxScrapes,
	})
}

func (p *Process) readings(out metric.Out) {
	var roles []string
	for _, r := range p.cfg.roles {
		roles = append(roles, string(r))
	}
	out.Gauge("starling_build_info", "Always 1, labelled with the version and this process's name and roles.", 1,
		"version", Version, "goversion", runtime.Version(), "node", p.cfg.name, "roles", strings.Join(roles, ","))
	s := p.endpoint.Stats()
	out.Gauge("starling_quic_connections", "Open connections to other processes.", float64(s.Connections))
	out.Gauge("starling_quic_streams", "Open streams on connections to other processes.", float64(s.Streams))
	out.Counter("starling_quic_received_bytes_total", "Bytes read from streams.", float64(s.BytesIn))
	out.Counter("starling_quic_sent_bytes_total", "Bytes written to streams.", float64(s.BytesOut))
	out.Counter("starling_tcp_received_bytes_total", "Bytes read from chunk streams over TCP.", float64(s.TCPBytesIn))
	out.Counter("starling_tcp_sent_bytes_total", "Bytes written to chunk streams over TCP.", float64(s.TCPBytesOut))
	out.Counter("starling_tcp_fallbacks_total", "Failed TCP connections for chunks that fell back to QUIC.", float64(s.TCPFallbacks))
	for reason, n := range map[string]uint64{"refused": s.Refused, "busy": s.Busy, "dial": s.FailedDials, "path": s.LostPaths} {
		out.Counter("starling_quic_failures_total", "Failed connections and streams, by reason: certificate refused, busy, dial, path lost.", float64(n), "reason", reason)
	}
}

// newExpiryGauge exports a list of expiries. The warning time differs between them, so it is exported too, for alerts.
func newExpiryGauge(list func() []starling.Expiry) metric.Readings {
	return func(out metric.Out) {
		for _, e := range list() {
			labels := []string{"kind", string(e.Kind), "name", e.Name}
			out.Gauge("starling_expiry_timestamp_seconds",
				"When a certificate, an authority or a token expires. Each process reports its own; a leader also reports the earliest in its region.", float64(e.At.Unix()), labels...)
			out.Gauge("starling_expiry_warning_timestamp_seconds", "When an upcoming expiry starts to need attention.", float64(e.WarnAt.Unix()), labels...)
		}
	}
}
