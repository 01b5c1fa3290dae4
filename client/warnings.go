package client

import (
	"context"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Warnings lists what an operator should see to. ErrNotFound: the server is of a version that has none.
func (c *Client) Warnings(ctx context.Context) ([]starling.Warning, error) {
	return fetch[[]starling.Warning](ctx, c, http.MethodGet, "/v1/warnings", nil, nil)
}
