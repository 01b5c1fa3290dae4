package client

import (
	"context"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Certificates returns whom the region's processes trust, who signed for them, and what expires when.
func (c *Client) Certificates(ctx context.Context) (*starling.CertificateStatus, error) {
	return fetch[*starling.CertificateStatus](ctx, c, http.MethodGet, "/v1/operator/certificates", nil, nil)
}
