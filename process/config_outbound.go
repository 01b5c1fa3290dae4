package process

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"

	"golang.org/x/net/http/httpguts"

	"github.com/starlingdeploy/starling/internal/input"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func checkHeaders(field string, headers map[string]string) error {
	for name, value := range headers {
		if !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return starling.Invalidf(field, "%.40q: want the name of an HTTP header, and a value of one line", name)
		}
	}
	return nil
}

// transportTrusting returns the way to a service whose authority is in the file of a field; empty: one of the system's.
func transportTrusting(field, caFile string) (*http.Transport, error) {
	trust := &tls.Config{MinVersion: tls.VersionTLS12}
	if caFile != "" {
		text, err := input.ReadFile(caFile)
		if err != nil {
			return nil, ofField(field, err)
		}
		if trust.RootCAs = x509.NewCertPool(); !trust.RootCAs.AppendCertsFromPEM(text) {
			return nil, starling.Invalidf(field, "%s holds no certificate in PEM", caFile)
		}
	}
	// A fleet's idle connections would be the service's greatest load.
	return &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: trust, DisableKeepAlives: true}, nil
}
