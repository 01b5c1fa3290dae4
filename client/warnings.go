package client

import (
	"context"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Warnings lists the conditions that need an operator's attention. It returns ErrNotFound if the server is too old to
// report them.
func (c *Client) Warnings(ctx context.Context) ([]starling.Warning, error) {
	return fetch[[]starling.Warning](ctx, c, http.MethodGet, c.regional("/v1/warnings"), nil, nil)
}
