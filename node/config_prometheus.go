package node

import (
	"net/url"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/canary"
	"github.com/starlingdeploy/starling/server/canary/promquery"
)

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
