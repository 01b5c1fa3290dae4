package node

import (
	"cmp"
	"crypto/x509"
	"log/slog"
	"net/http"
	"net/url"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/internal/host/outbound"
	"github.com/starlingdeploy/starling/internal/telemetry/tracing"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/canary"
	"github.com/starlingdeploy/starling/server/canary/promquery"
)

func checkHeaders(field string, headers map[string]string) error {
	for name, value := range headers {
		if !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return starling.Invalidf(field, "%.40q: want an HTTP header name and a single-line value", name)
		}
	}
	return nil
}

// OutboundBlock names the client certificate for HTTPS requests that leave the cluster.
type OutboundBlock struct {
	Cert string `hcl:"cert"`
	Key  string `hcl:"key"`
}

func (c *Config) readOutbound(s *settings) error {
	if b := c.Outbound; b != nil {
		if b.Cert == "" || b.Key == "" {
			return starling.Invalidf("outbound", "needs both cert and key")
		}
		s.clientCert = outbound.ClientCert{CertFile: b.Cert, KeyFile: b.Key}
	}
	return nil
}

// transportTrusting returns a transport that trusts the CAs in caFile, or the system's if caFile is empty. Errors name field.
func (s *settings) transportTrusting(field, caFile string) (*http.Transport, error) {
	var roots *x509.CertPool
	if caFile != "" {
		text, err := input.ReadFile(caFile)
		if err != nil {
			return nil, ofField(field, err)
		}
		if roots = x509.NewCertPool(); !roots.AppendCertsFromPEM(text) {
			return nil, starling.Invalidf(field, "%s contains no PEM certificate", caFile)
		}
	}
	return s.clientCert.Transport(roots), nil
}

const prometheusBlock = "server.prometheus"

// PrometheusBlock configures a Prometheus source that apps' metrics can refer to.
type PrometheusBlock struct {
	Name      string            `hcl:"name,label"`
	URL       string            `hcl:"url"`
	TokenFile string            `hcl:"token_file,optional"`
	Headers   map[string]string `hcl:"headers,optional"`
	CA        string            `hcl:"ca,optional"` // default: the system's
}

type prometheusSettings struct {
	name, caFile string
	source       promquery.Source // without its Transport
}

func readPrometheus(blocks []PrometheusBlock) (out []prometheusSettings, _ error) {
	seen := map[string]bool{}
	for _, b := range blocks {
		field := prometheusBlock + "." + b.Name
		if err := starling.CheckName(field, b.Name); err != nil {
			return nil, err
		}
		if seen[b.Name] {
			return nil, starling.Invalidf(field, "is defined twice: rename one")
		}
		seen[b.Name] = true
		u, err := url.Parse(b.URL)
		if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || u.User != nil {
			return nil, starling.Invalidf(field+".url", "want the base URL without /api/v1, such as http://prometheus:9090; put credentials in token_file or headers")
		}
		if err := checkHeaders(field+".headers", b.Headers); err != nil {
			return nil, err
		}
		out = append(out, prometheusSettings{b.Name, b.CA, promquery.Source{URL: u, Headers: b.Headers, TokenFile: b.TokenFile}})
	}
	return out, nil
}

// sources returns the Prometheus sources by name, after reading their token and CA files.
func (s *settings) sources() (map[string]*promquery.Source, error) {
	out := map[string]*promquery.Source{}
	for _, p := range s.server.prometheus {
		field := prometheusBlock + "." + p.name
		if p.source.TokenFile != "" {
			if _, err := promquery.ReadToken(p.source.TokenFile); err != nil {
				return nil, ofField(field+".token_file", err)
			}
		}
		var err error
		if p.source.Transport, err = s.transportTrusting(field+".ca", p.caFile); err != nil {
			return nil, err
		}
		out[p.name] = &p.source
	}
	return out, nil
}

// followPrometheus sets the canary service's Prometheus sources, now and after reloads.
func (p *Process) followPrometheus(to *canary.Service) error {
	take := func(s *settings) error {
		sources, err := s.sources()
		if err == nil {
			to.SetPrometheus(sources)
		}
		return err
	}
	p.onReload(take, prometheusBlock)
	return take(p.cfg)
}

// TracesBlock names the OpenTelemetry collector that gets the spans of deployments.
type TracesBlock struct {
	Endpoint        string            `hcl:"endpoint,optional"` // of OTLP/HTTP; empty: off
	Headers         map[string]string `hcl:"headers,optional"`
	CA              string            `hcl:"ca,optional"` // default: the system's
	MachinesPerCell *int              `hcl:"machines_per_cell,optional"`
}

const defaultTracedMachines = 3

func (c *Config) readTraces(s *settings) error {
	b := c.Traces
	if b == nil || b.Endpoint == "" {
		return nil
	}
	u, err := url.Parse(b.Endpoint)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || u.User != nil {
		return starling.Invalidf("traces.endpoint", "want an OTLP/HTTP URL, such as http://collector:4318; put credentials in traces.headers")
	}
	if u.Path == "" || u.Path == "/" {
		u.Path = "/v1/traces"
	}
	if err := checkHeaders("traces.headers", b.Headers); err != nil {
		return err
	}
	machines := *cmp.Or(b.MachinesPerCell, new(defaultTracedMachines))
	if machines < 0 || machines > starling.MaxCellMachines {
		return starling.Invalidf("traces.machines_per_cell", "%d is not between 0 and %d", machines, starling.MaxCellMachines)
	}
	s.traces, s.tracesCAFile = &tracing.Collector{URL: u.String(), Headers: b.Headers, MachinesPerCell: machines}, b.CA
	return nil
}

// collector returns the trace collector with its transport, or nil if tracing is off.
func (s *settings) collector() (*tracing.Collector, error) {
	if s.traces == nil {
		return nil, nil
	}
	transport, err := s.transportTrusting("traces.ca", s.tracesCAFile)
	if err != nil {
		return nil, err
	}
	c := *s.traces
	c.Transport = transport
	return &c, nil
}

// newTracer gives the process its tracer, which follows reloads.
func (p *Process) newTracer() error {
	service := []string{"starling"}
	for _, role := range p.cfg.roles {
		service = append(service, string(role))
	}
	p.tracer = tracing.New(p.log.With("part", "traces"),
		slog.String("service.name", strings.Join(service, "-")), slog.String("service.version", Version), slog.String("service.instance.id", p.cfg.name),
		slog.String("cloud.region", p.cfg.region), slog.String("cloud.availability_zone", p.cfg.zone))
	take := func(s *settings) error {
		c, err := s.collector()
		if err == nil {
			p.tracer.SendTo(c)
		}
		return err
	}
	p.onReload(take, "traces.endpoint", "traces.headers", "traces.ca", "traces.machines_per_cell")
	return take(p.cfg)
}
