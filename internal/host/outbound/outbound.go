// Package outbound builds the transports for HTTP requests that leave the cluster.
package outbound

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"

	"github.com/starlingdeploy/starling/internal/config/input"
)

// ClientCert names the PEM files of a TLS client certificate. The zero value is no certificate.
type ClientCert struct{ CertFile, KeyFile string }

// Load reads the certificate.
func (c ClientCert) Load() (*tls.Certificate, error) {
	cert, err := input.ReadFile(c.CertFile)
	if err != nil {
		return nil, fmt.Errorf("client certificate: %w", err)
	}
	key, err := input.ReadFile(c.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("client certificate's key: %w", err)
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, fmt.Errorf("client certificate %s: %w", c.CertFile, err)
	}
	return &pair, nil
}

// TLS returns a client configuration that trusts roots, or the system's CAs if roots is nil. The certificate is read
// for each handshake that requests one, so a renewed file needs no reload.
func (c ClientCert) TLS(roots *x509.CertPool) *tls.Config {
	config := &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	if c == (ClientCert{}) {
		return config
	}
	config.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		cert, err := c.Load()
		if err == nil && request.SupportsCertificate(cert) != nil {
			return &tls.Certificate{}, nil // the server requires another CA, but may accept no certificate
		}
		return cert, err
	}
	return config
}

// Transport returns a transport that honours HTTPS_PROXY, HTTP_PROXY and NO_PROXY, and keeps no idle connection.
func (c ClientCert) Transport(roots *x509.CertPool) *http.Transport {
	return &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: c.TLS(roots), DisableKeepAlives: true}
}
