package client

import (
	"context"
	"net/http"
	"net/url"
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
