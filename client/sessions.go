package client

import (
	"context"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// TokenSource supplies the bearer token for a request, or "" for none. It must be safe for concurrent use.
type TokenSource interface {
	Token(ctx context.Context) (string, error)
}

// WithTokens returns a client that gets a token from source before each request, as renewable sessions require.
func (c *Client) WithTokens(source TokenSource) *Client {
	out := *c
	out.source = source
	return &out
}

// Origins returns scheme, host and port of each server that the client may send its token to.
func (c *Client) Origins() []string {
	var out []string
	for _, u := range c.servers.urls {
		out = append(out, u.Scheme+"://"+u.Host)
	}
	return out
}

// SignInByBrowser starts an authorization code flow that redirects the browser to redirectURI.
func (c *Client) SignInByBrowser(ctx context.Context, redirectURI string) (*starling.BrowserSignIn, error) {
	return fetch[*starling.BrowserSignIn](ctx, c, http.MethodPost, "/v1/sign-in/browser", nil, map[string]string{"redirect_uri": redirectURI})
}

// SignInByDevice begins a sign-in that is confirmed at another device.
func (c *Client) SignInByDevice(ctx context.Context) (*starling.DeviceSignIn, error) {
	return fetch[*starling.DeviceSignIn](ctx, c, http.MethodPost, "/v1/sign-in/device", nil, nil)
}

// OpenSession begins or renews a session. ErrForbidden is final; after ErrUnavailable the proof may still be good.
func (c *Client) OpenSession(ctx context.Context, proof starling.SessionProof) (*starling.Session, error) {
	return fetch[*starling.Session](ctx, c, http.MethodPost, "/v1/sessions", nil, proof)
}

// SignOut ends the session with the given secret or renewal token. It returns ErrForbidden if the session has already ended.
func (c *Client) SignOut(ctx context.Context, secret string) error {
	return c.do(ctx, http.MethodPost, "/v1/sessions/end", nil, map[string]string{"secret": secret}, nil)
}

// RevokeSessions ends a session, or all that a person has.
func (c *Client) RevokeSessions(ctx context.Context, which starling.SessionChoice) error {
	return c.do(ctx, http.MethodPost, "/v1/acl/sessions/revoke", nil, which, nil)
}
