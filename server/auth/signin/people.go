package signin

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/starlingdeploy/starling/internal/host/outbound"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// client is the server's OAuth client for one request. It gets people's ID tokens directly from the provider, never
// from a caller.
type client struct {
	*Provider
	issuer    *issuer
	http      *http.Client
	anonymous *http.Client
	secrets   outbound.Secrets // sent by either HTTP client
	known     *discovered
	oauth     oauth2.Config
	log       *slog.Logger
}

func (t *trusted) client(ctx context.Context) (*client, error) {
	p := t.Provider
	if p == nil {
		return nil, starling.Advise(fmt.Errorf("%w: this server has no identity provider", starling.ErrConflict),
			"an operator can configure one in server.sign_in; until then, set STARLING_TOKEN to a token")
	}
	i := t.issuers[p.Issuer]
	d, err := i.discover(ctx)
	if err != nil {
		return nil, err
	}
	c := &client{Provider: p, issuer: i, known: d, log: t.log}
	c.http, c.anonymous = c.recording(i.http), c.recording(t.anonymous)
	c.configure()
	return c, nil
}

func (c *client) recording(shared *http.Client) *http.Client {
	own := *shared
	own.Transport = c.secrets.Record(shared.Transport)
	return &own
}

func (c *client) unavailable(err error) error { return c.issuer.unavailable(c.secrets.MaskError(err)) }

func (c *client) configure() {
	at := c.known.provider.Endpoint()
	at.AuthStyle = oauth2.AuthStyleInHeader // auto-detection would send each rejected request twice
	if c.ClientSecret == "" || len(c.known.AuthMethods) > 0 && !slices.Contains(c.known.AuthMethods, "client_secret_basic") {
		at.AuthStyle = oauth2.AuthStyleInParams
	}
	c.oauth = oauth2.Config{ClientID: c.ClientID, ClientSecret: c.ClientSecret, Endpoint: at, Scopes: append([]string{oidc.ScopeOpenID}, c.scopes()...)}
}

// useDeviceClient switches to the client for the device flow, and reports whether there is a separate one.
func (c *client) useDeviceClient() bool {
	if c.DeviceClientID == "" {
		return false
	}
	c.Provider = new(*c.Provider)
	c.ClientID, c.ClientSecret = c.DeviceClientID, c.DeviceClientSecret
	c.configure()
	return true
}

func (c *client) withHTTPClient(ctx context.Context) context.Context {
	return oidc.ClientContext(ctx, c.http)
}

// classifyError classifies an error as a rejection by the provider or as an outage. Only a rejection ends a session.
func (c *client) classifyError(err error) error {
	if no, ok := errors.AsType[*oauth2.RetrieveError](err); ok && slices.Contains([]string{"invalid_grant", "access_denied", "expired_token"}, no.ErrorCode) {
		return refusedf("the identity provider returned %s", no.ErrorCode) // its description may quote a secret
	}
	return c.unavailable(err)
}

// Browser starts the authorization code flow. redirectURI must be registered with the provider.
func (s *Sessions) Browser(ctx context.Context, redirectURI string) (*starling.BrowserSignIn, error) {
	if err := checkURL("redirect_uri", redirectURI); err != nil {
		return nil, err
	}
	c, err := s.trust.Load().client(ctx)
	if err != nil {
		return nil, err
	}
	if err := checkURL("authorization_endpoint", c.oauth.Endpoint.AuthURL); err != nil {
		return nil, c.unavailable(err)
	}
	b := &starling.BrowserSignIn{State: rand.Text(), Verifier: oauth2.GenerateVerifier()}
	c.oauth.RedirectURL = redirectURI
	b.URL = c.oauth.AuthCodeURL(b.State, append(c.authOptions(), oauth2.S256ChallengeOption(b.Verifier), oidc.Nonce(nonceOf(b.Verifier)))...)
	return b, nil
}

// nonceOf derives a nonce that binds the ID token to the verifier, even if the provider ignores PKCE.
func nonceOf(verifier string) string { return oauth2.S256ChallengeFromVerifier("nonce " + verifier) }

func (c *client) redeemCode(ctx context.Context, proof starling.SessionProof, p *pass) error {
	if proof.Verifier == "" {
		return starling.WithHint("verifier", "send the verifier that was returned with the sign-in URL", "is missing")
	}
	c.oauth.RedirectURL = proof.RedirectURI
	t, err := c.oauth.Exchange(oidc.ClientContext(ctx, c.anonymous), proof.Code, oauth2.VerifierOption(proof.Verifier))
	if err != nil {
		return c.classifyError(err)
	}
	return c.identify(ctx, t, nonceOf(proof.Verifier), p)
}

// verifierSeparator joins a device code and its PKCE verifier, so that the caller holds both and servers keep no state.
const verifierSeparator = " pkce "

// Device starts the device authorization flow, for signing in without a browser.
func (s *Sessions) Device(ctx context.Context) (*starling.DeviceSignIn, error) {
	c, err := s.trust.Load().client(ctx)
	if err != nil {
		return nil, err
	}
	if c.oauth.Endpoint.DeviceAuthURL == "" {
		return nil, starling.Advise(fmt.Errorf("%w: %s does not support device codes", starling.ErrConflict, c.Issuer), "sign in with a browser: starling login --device=false")
	}
	c.useDeviceClient()
	var secret []oauth2.AuthCodeOption
	if c.ClientSecret != "" {
		secret = append(secret, oauth2.SetAuthURLParam("client_secret", c.ClientSecret))
	}
	d, err := c.oauth.DeviceAuth(oidc.ClientContext(ctx, c.anonymous), secret...)
	if no, ok := errors.AsType[*oauth2.RetrieveError](err); ok && no.ErrorCode == "invalid_request" { // Keycloak may require PKCE here too
		verifier := oauth2.GenerateVerifier()
		if d, err = c.oauth.DeviceAuth(oidc.ClientContext(ctx, c.anonymous), append(secret, oauth2.S256ChallengeOption(verifier))...); err == nil {
			d.DeviceCode += verifierSeparator + verifier
		}
	}
	if err != nil {
		return nil, c.classifyError(err)
	}
	return &starling.DeviceSignIn{
		URL: cmp.Or(d.VerificationURIComplete, d.VerificationURI), UserCode: d.UserCode, DeviceCode: d.DeviceCode,
		Interval:  starling.Duration(time.Duration(cmp.Or(d.Interval, 5)) * time.Second), // RFC 8628, section 3.2
		ExpiresIn: starling.Duration(time.Until(d.Expiry).Round(time.Second)),
	}, nil
}

// redeemDevice polls the token endpoint once; the caller repeats it. Package oauth2 cannot poll just once, so this uses
// clientcredentials with the grant type overridden.
func (c *client) redeemDevice(ctx context.Context, code string, p *pass) (pending *starling.Session, err error) {
	p.Device = c.useDeviceClient()
	code, verifier, withPKCE := strings.Cut(code, verifierSeparator)
	grant := clientcredentials.Config{
		ClientID: c.ClientID, ClientSecret: c.ClientSecret, TokenURL: c.oauth.Endpoint.TokenURL, AuthStyle: c.oauth.Endpoint.AuthStyle,
		EndpointParams: url.Values{"grant_type": {"urn:ietf:params:oauth:grant-type:device_code"}, "device_code": {code}},
	}
	if withPKCE {
		grant.EndpointParams.Set("code_verifier", verifier)
	}
	t, err := grant.Token(oidc.ClientContext(ctx, c.anonymous))
	if no, ok := errors.AsType[*oauth2.RetrieveError](err); ok && (no.ErrorCode == "authorization_pending" || no.ErrorCode == "slow_down") {
		return &starling.Session{Pending: true, SlowDown: no.ErrorCode == "slow_down"}, nil
	}
	if err != nil {
		return nil, c.classifyError(err)
	}
	return nil, c.identify(ctx, t, "", p)
}

// renew uses the refresh token to confirm that the session is still valid, and updates its groups.
func (c *client) renew(ctx context.Context, p *pass) error {
	if p.Issuer != c.Issuer {
		return refusedf("session %s belongs to a different identity provider", p.ID)
	}
	if p.Device {
		c.useDeviceClient()
	}
	t, err := c.oauth.TokenSource(c.withHTTPClient(ctx), &oauth2.Token{RefreshToken: p.Refresh}).Token()
	if err != nil {
		return c.classifyError(err)
	}
	before := *p
	if err := c.identify(ctx, t, "", p); err != nil {
		return err
	}
	if p.Subject != before.Subject || p.Person.Name != before.Person.Name {
		return refusedf("the identity provider now reports a different person than %s", before.Person.Name)
	}
	return nil
}

// identify verifies the provider's token response and stores the person's identity in p.
func (c *client) identify(ctx context.Context, t *oauth2.Token, nonce string, p *pass) (err error) {
	claims := map[string]any{}
	if raw, _ := t.Extra("id_token").(string); raw != "" || p.Subject == "" { // a refresh response may omit the ID token
		id, err := c.issuer.verify(ctx, raw, c.ClientID)
		if err != nil {
			return err
		}
		if err := id.Claims(&claims); err != nil {
			return c.unavailable(err)
		}
		if party, ok := claims["azp"]; ok && party != c.ClientID || nonce != "" && id.Nonce != nonce {
			return refusedf("the ID token belongs to a different sign-in")
		}
		p.Subject = id.Subject
	}
	if err := c.addUserInfo(ctx, t, p.Subject, claims); err != nil {
		return err
	}
	if err := c.addOverageGroups(ctx, t, claims); err != nil {
		return err
	}
	p.Issuer, p.Refresh = c.Issuer, t.RefreshToken
	p.Person, err = c.person(claims)
	return err
}

// person reads the name and groups from claims. It rejects a name and drops groups with jobPrefix, so that no account
// can impersonate a CI job.
func (p *Provider) person(claims map[string]any) (who starling.Person, err error) {
	who.Name, _ = claims[p.NameClaim].(string)
	switch {
	case who.Name == "":
		return who, refusedf("the identity provider sent no %s claim: check scopes and name_claim", p.NameClaim)
	case strings.HasPrefix(who.Name, jobPrefix):
		return who, refusedf("names that begin with %s are reserved for CI jobs", jobPrefix)
	case p.NameClaim == "email" && !emailVerified(claims):
		return who, refusedf("the identity provider has not verified the address %.80q: it must send email_verified, or xms_edov at Entra ID", who.Name)
	}
	groups, ok := claims[p.GroupsClaim].([]any)
	if !ok {
		groups = []any{claims[p.GroupsClaim]} // some providers send a single group as a string
	}
	for _, g := range groups {
		if name, _ := g.(string); name != "" && !strings.HasPrefix(name, jobPrefix) {
			who.Groups = append(who.Groups, name)
		}
	}
	return who, nil
}

// revoke revokes a session's refresh token, if the provider supports that (RFC 7009).
func (c *client) revoke(ctx context.Context, p *pass) error {
	if c.known.Revocation == "" || p.Issuer != c.Issuer {
		return nil
	}
	if p.Device {
		c.useDeviceClient()
	}
	form := url.Values{"token": {p.Refresh}, "token_type_hint": {"refresh_token"}}
	basic := c.oauth.Endpoint.AuthStyle == oauth2.AuthStyleInHeader
	if !basic {
		form.Set("client_id", c.ClientID)
		if c.ClientSecret != "" {
			form.Set("client_secret", c.ClientSecret)
		}
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.known.Revocation, strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if basic {
		req.SetBasicAuth(url.QueryEscape(c.ClientID), url.QueryEscape(c.ClientSecret))
	}
	res, err := c.http.Do(req)
	if err != nil {
		return c.secrets.MaskError(err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("it answered %s", c.secrets.Mask(res.Status))
	}
	return nil
}
