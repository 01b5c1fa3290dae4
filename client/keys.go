package client

import (
	"context"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Keyring asks the region's servers, caches and workers for the IDs of their gossip keys. It needs no leader.
func (c *Client) Keyring(ctx context.Context) (*starling.Keyring, error) {
	return fetch[*starling.Keyring](ctx, c, http.MethodGet, "/v1/operator/gossip/keyring", nil, nil)
}

// ChangeKeyring installs, uses or removes a gossip key in the whole region, and returns the keyring after it.
func (c *Client) ChangeKeyring(ctx context.Context, change starling.KeyringChange) (*starling.Keyring, error) {
	return fetch[*starling.Keyring](ctx, c, http.MethodPost, "/v1/operator/gossip/keyring", nil, change)
}

// Certificates returns the trusted CAs, issuers and expiry dates of the region's processes.
func (c *Client) Certificates(ctx context.Context) (*starling.CertificateStatus, error) {
	return fetch[*starling.CertificateStatus](ctx, c, http.MethodGet, "/v1/operator/certificates", nil, nil)
}
