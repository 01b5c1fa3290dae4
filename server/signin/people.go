package signin

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// client is a server as the provider's client, for one request. People's ID tokens come from the provider itself and are never
// taken from a caller.
type client struct {
	*Provider
	issuer    *issuer
	strangers *http.Client
	known     *discovered
	oauth     oauth2.Config
}

func (t *trusted) client(ctx context.Context) (*client, error) {
	p := t.Provider
	if p == nil {
		return nil, starling.Advise(fmt.Errorf("%w: this server knows no identity provider", starling.ErrConflict),
			"an operator names one in server.sign_in; until then put a token into STARLING_TOKEN")
	}
	i := t.issuers[p.Issuer]
	d, err := i.discover(ctx)
	if err != nil {
		return nil, err
	}
	at := d.provider.Endpoint()
	at.AuthStyle = oauth2.AuthStyleInHeader // left open, each refusal would be asked for twice
	if p.ClientSecret == "" || len(d.AuthMethods) > 0 && !slices.Contains(d.AuthMethods, "client_secret_basic") {
		at.AuthStyle = oauth2.AuthStyleInParams
	}
	return &client{p, i, t.strangers, d, oauth2.Config{
		ClientID: p.ClientID, ClientSecret: p.ClientSecret, Endpoint: at, Scopes: append([]string{oidc.ScopeOpenID}, p.Scopes...),
	}}, nil
}

func (c *client) via(ctx context.Context) context.Context {
	return oidc.ClientContext(ctx, c.issuer.http)
}

// failed tells a provider's no from its failure. Only the first ends a session.
func (c *client) failed(err error) error {
	if no, ok := errors.AsType[*oauth2.RetrieveError](err); ok && slices.Contains([]string{"invalid_grant", "access_denied", "expired_token"}, no.ErrorCode) {
		return refusedf("the identity provider says %s", no.ErrorCode) // its description may quote a secret
	}
	return c.issuer.away(err)
}

// Browser begins a sign-in at whose end the provider sends the browser to redirectURI, if it knows that address.
func (s *Sessions) Browser(ctx context.Context, redirectURI string) (*starling.BrowserSignIn, error) {
	if err := checkURL("redirect_uri", redirectURI); err != nil {
		return nil, err
	}
	c, err := s.trust.Load().client(ctx)
	if err != nil {
		return nil, err
	}
	if err := checkURL("authorization_endpoint", c.oauth.Endpoint.AuthURL); err != nil {
		return nil, c.issuer.away(err)
	}
	b := &starling.BrowserSignIn{State: rand.Text(), Verifier: oauth2.GenerateVerifier()}
	c.oauth.RedirectURL = redirectURI
	b.URL = c.oauth.AuthCodeURL(b.State, oauth2.S256ChallengeOption(b.Verifier), oidc.Nonce(nonceOf(b.Verifier)))
	return b, nil
}

// nonceOf binds the ID token to the verifier, also at a provider that passes over PKCE.
func nonceOf(verifier string) string { return oauth2.S256ChallengeFromVerifier("nonce " + verifier) }

func (c *client) redeemCode(ctx context.Context, proof starling.SessionProof, p *pass) error {
	if proof.Verifier == "" {
		return starling.WithHint("verifier", "send the one that came with the sign-in's URL", "is missing")
	}
	c.oauth.RedirectURL = proof.RedirectURI
	t, err := c.oauth.Exchange(oidc.ClientContext(ctx, c.strangers), proof.Code, oauth2.VerifierOption(proof.Verifier))
	if err != nil {
		return c.failed(err)
	}
	return c.identify(ctx, t, nonceOf(proof.Verifier), p)
}

// Device begins a sign-in without a browser.
func (s *Sessions) Device(ctx context.Context) (*starling.DeviceSignIn, error) {
	c, err := s.trust.Load().client(ctx)
	if err != nil {
		return nil, err
	}
	if c.oauth.Endpoint.DeviceAuthURL == "" {
		return nil, starling.Advise(fmt.Errorf("%w: %s has no device codes", starling.ErrConflict, c.Issuer), "sign in with a browser: starling login --device=false")
	}
	var secret []oauth2.AuthCodeOption
	if c.ClientSecret != "" {
		secret = append(secret, oauth2.SetAuthURLParam("client_secret", c.ClientSecret))
	}
	d, err := c.oauth.DeviceAuth(oidc.ClientContext(ctx, c.strangers), secret...)
	if err != nil {
		return nil, c.failed(err)
	}
	return &starling.DeviceSignIn{
		URL: cmp.Or(d.VerificationURIComplete, d.VerificationURI), UserCode: d.UserCode, DeviceCode: d.DeviceCode,
		Interval:  starling.Duration(time.Duration(cmp.Or(d.Interval, 5)) * time.Second), // RFC 8628, section 3.2
		ExpiresIn: starling.Duration(time.Until(d.Expiry).Round(time.Second)),
	}, nil
}

// redeemDevice asks once: the waiting is the caller's. Package oauth2 has no single try, but lets this grant be another.
func (c *client) redeemDevice(ctx context.Context, code string, p *pass) (pending *starling.Session, err error) {
	grant := clientcredentials.Config{
		ClientID: c.ClientID, ClientSecret: c.ClientSecret, TokenURL: c.oauth.Endpoint.TokenURL, AuthStyle: c.oauth.Endpoint.AuthStyle,
		EndpointParams: url.Values{"grant_type": {"urn:ietf:params:oauth:grant-type:device_code"}, "device_code": {code}},
	}
	t, err := grant.Token(oidc.ClientContext(ctx, c.strangers))
	if no, ok := errors.AsType[*oauth2.RetrieveError](err); ok && (no.ErrorCode == "authorization_pending" || no.ErrorCode == "slow_down") {
		return &starling.Session{Pending: true, SlowDown: no.ErrorCode == "slow_down"}, nil
	}
	if err != nil {
		return nil, c.failed(err)
	}
	return nil, c.identify(ctx, t, "", p)
}

// renew asks the provider whether the session goes on, and with which groups.
func (c *client) renew(ctx context.Context, p *pass) error {
	if p.Issuer != c.Issuer {
		return refusedf("session %s is of another identity provider", p.ID)
	}
	t, err := c.oauth.TokenSource(c.via(ctx), &oauth2.Token{RefreshToken: p.Refresh}).Token()
	if err != nil {
		return c.failed(err)
	}
	before := *p
	if err := c.identify(ctx, t, "", p); err != nil {
		return err
	}
	if p.Subject != before.Subject || p.Person.Name != before.Person.Name {
		return refusedf("the identity provider now names another person than %s", before.Person.Name)
	}
	return nil
}

// identify writes into p whom the provider's answer is about.
func (c *client) identify(ctx context.Context, t *oauth2.Token, nonce string, p *pass) (err error) {
	claims := map[string]any{}
	if raw, _ := t.Extra("id_token").(string); raw != "" || p.Subject == "" { // a renewal need not bring one
		id, err := c.issuer.verify(ctx, raw, c.ClientID)
		if err != nil {
			return err
		}
		if err := id.Claims(&claims); err != nil {
			return c.issuer.away(err)
		}
		if party, ok := claims["azp"]; ok && party != c.ClientID || nonce != "" && id.Nonce != nonce {
			return refusedf("the ID token is of another sign-in")
		}
		p.Subject = id.Subject
	}
	if (claims[c.NameClaim] == nil || claims[c.GroupsClaim] == nil) && c.known.provider.UserInfoEndpoint() != "" {
		info, err := c.known.provider.UserInfo(c.via(ctx), oauth2.StaticTokenSource(t))
		if err == nil {
			err = info.Claims(&claims)
		}
		if err != nil {
			return c.issuer.away(err)
		}
		if info.Subject != p.Subject {
			return refusedf("the provider's user info is of another person")
		}
	}
	p.Issuer, p.Refresh = c.Issuer, t.RefreshToken
	p.Person, err = c.person(claims)
	return err
}

// person reads name and groups. Nobody becomes a job of CI by the name of an account or a group.
func (p *Provider) person(claims map[string]any) (who starling.Person, err error) {
	who.Name, _ = claims[p.NameClaim].(string)
	switch verified := claims["email_verified"]; {
	case who.Name == "":
		return who, refusedf("the identity provider tells no %s: see scopes and name_claim", p.NameClaim)
	case strings.HasPrefix(who.Name, jobPrefix):
		return who, refusedf("names that begin with %s are for jobs of CI", jobPrefix)
	case p.NameClaim == "email" && verified != true && verified != "true":
		return who, refusedf("the identity provider has not verified the address %.80q", who.Name)
	}
	groups, ok := claims[p.GroupsClaim].([]any)
	if !ok {
		groups = []any{claims[p.GroupsClaim]} // some write a single one without a list
	}
	for _, g := range groups {
		if name, _ := g.(string); name != "" && !strings.HasPrefix(name, jobPrefix) {
			who.Groups = append(who.Groups, name)
		}
	}
	return who, nil
}

// revoke makes a session's refresh token void, where the provider offers that (RFC 7009).
func (c *client) revoke(ctx context.Context, p *pass) error {
	if c.known.Revocation == "" || p.Issuer != c.Issuer {
		return nil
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
	res, err := c.issuer.http.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("it answered %s", res.Status)
	}
	return nil
}
