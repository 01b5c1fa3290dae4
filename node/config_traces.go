package node

import (
	"cmp"
	"log/slog"
	"net/url"
	"strings"

	"github.com/starlingdeploy/starling/internal/telemetry/tracing"
	"github.com/starlingdeploy/starling/pkg/starling"
)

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
