package node

import (
	"crypto/x509"
	"net/http"

	"golang.org/x/net/http/httpguts"

	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/internal/host/outbound"
	"github.com/starlingdeploy/starling/pkg/starling"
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
