package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// BootstrapToken makes the first operator token, once. The caller must be on the server's host.
func (c *Client) BootstrapToken(ctx context.Context) (*starling.IssuedToken, error) {
	return c.BootstrapTokenWithProof(ctx, "")
}

// BootstrapTokenWithProof is BootstrapToken from any host, for a caller that proves to have the CA's key.
func (c *Client) BootstrapTokenWithProof(ctx context.Context, proof string) (*starling.IssuedToken, error) {
	h := http.Header{}
	h.Set("X-Starling-CA-Proof", proof)
	return fetch[*starling.IssuedToken](ctx, c, http.MethodPost, "/v1/acl/bootstrap", h, nil)
}

// CreateToken makes a token; its secret is in the answer and nowhere else.
func (c *Client) CreateToken(ctx context.Context, t starling.NewToken) (*starling.IssuedToken, error) {
	return fetch[*starling.IssuedToken](ctx, c, http.MethodPost, "/v1/acl/tokens", nil, t)
}

// CreateTokenWithDefaultTTL is CreateToken with the server's default_token_ttl in place of t.TTL.
func (c *Client) CreateTokenWithDefaultTTL(ctx context.Context, t starling.NewToken) (*starling.IssuedToken, error) {
	body := struct {
		starling.NewToken
		TTL starling.Duration `json:"ttl,omitempty"` // hides the embedded field
	}{NewToken: t}
	return fetch[*starling.IssuedToken](ctx, c, http.MethodPost, "/v1/acl/tokens", nil, body)
}

// Tokens lists tokens without their secrets.
func (c *Client) Tokens(ctx context.Context) ([]*starling.Token, error) {
	return fetch[[]*starling.Token](ctx, c, http.MethodGet, "/v1/acl/tokens", nil, nil)
}

// RevokeToken ends a token at once. ErrConflict: it is the last of an operator.
func (c *Client) RevokeToken(ctx context.Context, id string) error {
	return c.do(ctx, http.MethodDelete, "/v1/acl/tokens/"+url.PathEscape(id), nil, nil, nil)
}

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
