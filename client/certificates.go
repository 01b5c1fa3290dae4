package client

import (
	"context"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Certificates returns the trusted CAs, issuers and expiry dates of the region's processes.
func (c *Client) Certificates(ctx context.Context) (*starling.CertificateStatus, error) {
	return fetch[*starling.CertificateStatus](ctx, c, http.MethodGet, "/v1/operator/certificates", nil, nil)
}
