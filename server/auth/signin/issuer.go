package signin

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// issuer is an OpenID Connect issuer. Discovery waits until the first sign-in, so a server can start while the issuer is down.
type issuer struct {
	url   string
	http  *http.Client
	now   func() time.Time
	known atomic.Pointer[discovered]
}

// discovered is an issuer's cached discovery document.
type discovered struct {
	provider *oidc.Provider
	at       time.Time

	Revocation  string   `json:"revocation_endpoint"`
	AuthMethods []string `json:"token_endpoint_auth_methods_supported"`
	Scopes      []string `json:"scopes_supported"`
}

// secureTransport is a transport that rejects insecure URLs and limits the size of responses.
type secureTransport struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (g secureTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if err := checkURL("endpoint", req.URL.String()); err != nil {
		return nil, err
	}
	res, err := g.next.RoundTrip(req)
	if err == nil {
		res.Body = http.MaxBytesReader(nil, res.Body, maxAnswerBytes)
	}
	return res, err
}

func (s *Sessions) newHTTP(roots *x509.CertPool) *http.Client {
	transport := s.cfg.ClientCert.Transport(roots)
	transport.MaxConnsPerHost = maxIssuerConns
	return &http.Client{Timeout: issuerTimeout, Transport: secureTransport{transport}}
}

func (i *issuer) discover(ctx context.Context) (*discovered, error) {
	if d := i.known.Load(); d != nil && i.now().Sub(d.at) < rediscoverEvery {
		return d, nil
	}
	p, err := oidc.NewProvider(oidc.ClientContext(ctx, i.http), i.url)
	if err != nil {
		return nil, i.unavailable(err)
	}
	d := &discovered{provider: p, at: i.now()}
	if err := p.Claims(d); err != nil {
		return nil, i.unavailable(err)
	}
	i.known.Store(d)
	return d, nil
}

// unavailable returns the ErrUnavailable for an issuer that gave no usable response.
func (i *issuer) unavailable(err error) error {
	return starling.Advise(fmt.Errorf("%w: the identity provider %s: %.300s", starling.ErrUnavailable, i.url, err.Error()),
		"try again; if the problem persists, an operator should check server.sign_in and that the servers can reach the provider")
}

// verify checks an ID token's signature, issuer, audience and times.
func (i *issuer) verify(ctx context.Context, raw, audience string) (*oidc.IDToken, error) {
	d, err := i.discover(ctx)
	if err != nil {
		return nil, err
	}
	// Times are checked below, because the library allows no clock skew for exp and five minutes for nbf.
	t, err := d.provider.Verifier(&oidc.Config{ClientID: audience, SkipExpiryCheck: true}).Verify(ctx, raw)
	if err != nil {
		if strings.HasPrefix(err.Error(), "failed to verify signature: fetching keys") { // go-oidc has no type for this error
			return nil, i.unavailable(err)
		}
		return nil, refusedf("the ID token is invalid: %.300s", err)
	}
	var more struct {
		NotBefore float64 `json:"nbf"`
	}
	if err := t.Claims(&more); err != nil {
		return nil, refusedf("the ID token is invalid: %.300s", err)
	}
	switch now := i.now(); {
	case t.Subject == "":
		return nil, refusedf("the ID token has no subject")
	case !now.Before(t.Expiry.Add(maxSkew)):
		return nil, refusedf("the ID token expired at %s, and this server's clock says %s", stamp(t.Expiry), stamp(now))
	case t.IssuedAt.After(now.Add(maxSkew)), more.NotBefore > float64(now.Add(maxSkew).Unix()):
		return nil, refusedf("the ID token is not valid yet: it was issued at %s, and this server's clock says %s", stamp(t.IssuedAt), stamp(now))
	}
	return t, nil
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func refusedf(format string, args ...any) error {
	return starling.Advise(fmt.Errorf("%s: %w", fmt.Sprintf(format, args...), starling.ErrForbidden),
		"sign in again with starling login; trusted issuers are configured in server.sign_in on the servers")
}
