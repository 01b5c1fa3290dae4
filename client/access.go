package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// RevokeLastToken is like RevokeToken, but also revokes the last operator token.
func (c *Client) RevokeLastToken(ctx context.Context, id string) error {
	return c.do(ctx, http.MethodDelete, "/v1/acl/tokens/"+url.PathEscape(id)+"?force=true", nil, nil, nil)
}

// RevokeTokenCopy revokes the called region's copy of another region's token, as when that region has lost it.
func (c *Client) RevokeTokenCopy(ctx context.Context, id string) error {
	return c.do(ctx, http.MethodDelete, "/v1/acl/tokens/"+url.PathEscape(id)+"?copy=true", nil, nil, nil)
}

// ResetToken returns a new operator's token, if the called server's starling.ResetFile holds the digest of proof.
func (c *Client) ResetToken(ctx context.Context, proof string) (*starling.IssuedToken, error) {
	return fetch[*starling.IssuedToken](ctx, c, http.MethodPost, "/v1/acl/reset", nil, map[string]string{"proof": proof})
}

// TransferLeadershipTo asks the named server, or any other one if name is empty, to become leader. Call Leader to see
// the result.
func (c *Client) TransferLeadershipTo(ctx context.Context, name string) error {
	return c.do(ctx, http.MethodPost, "/v1/operator/raft/transfer-leadership?to="+url.QueryEscape(name), nil, nil, nil)
}

// staleIfAsked adds the stale parameter to path if the client allows stale reads. It is for endpoints without a
// consistent mode.
func (c *Client) staleIfAsked(path string) string {
	switch {
	case !c.stale:
		return path
	case strings.Contains(path, "?"):
		return path + "&stale"
	}
	return path + "?stale"
}

// Ready returns nil if the called server is ready to serve requests. It needs no token.
func (c *Client) Ready(ctx context.Context) error {
	return c.do(ctx, http.MethodGet, "/readyz", nil, nil, nil)
}

// Rules returns the rules that give rights to groups and people.
func (c *Client) Rules(ctx context.Context) (*starling.RuleSet, error) {
	return fetch[*starling.RuleSet](ctx, c, http.MethodGet, "/v1/acl/rules", nil, nil)
}

// ApplyRules replaces all rules. It returns ErrConflict if ifRevision is set and differs from the current revision.
func (c *Client) ApplyRules(ctx context.Context, rules []starling.Rule, ifRevision *uint64) (*starling.RuleSet, error) {
	h := http.Header{}
	if ifRevision != nil {
		h.Set("If-Match", strconv.FormatUint(*ifRevision, 10))
	}
	return fetch[*starling.RuleSet](ctx, c, http.MethodPut, "/v1/acl/rules", h, map[string]any{"rules": append([]starling.Rule{}, rules...)})
}

// CheckRights reports who has a permission, and why.
func (c *Client) CheckRights(ctx context.Context, q starling.RightsQuery) (*starling.RightsAnswer, error) {
	return fetch[*starling.RightsAnswer](ctx, c, http.MethodPost, "/v1/acl/check", nil, q)
}

// Emergency lets a deployment roll out without the approvals that it waits for. plan is as for Approve.
func (c *Client) Emergency(ctx context.Context, id string, plan starling.Digest, reason string) (*starling.Deployment, error) {
	body := struct {
		Plan   starling.Digest `json:"plan,omitzero"`
		Reason string          `json:"reason"`
	}{plan, reason}
	return fetch[*starling.Deployment](ctx, c, http.MethodPost, "/v1/deployments/"+url.PathEscape(id)+"/emergency", nil, body)
}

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
