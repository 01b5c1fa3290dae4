package client

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Regions returns the regions as the server sees them.
func (c *Client) Regions(ctx context.Context) ([]starling.RegionStatus, error) {
	return fetch[[]starling.RegionStatus](ctx, c, http.MethodGet, "/v1/regions", nil, nil)
}

// Region returns what the server knows of a region.
func (c *Client) Region(ctx context.Context, name string) (*starling.RegionDetail, error) {
	return fetch[*starling.RegionDetail](ctx, c, http.MethodGet, "/v1/regions/"+url.PathEscape(name), nil, nil)
}

// TakeOver makes the server's region the home of a lost region's apps. Without force it is
// refused while any region hears that one or has seen more of it.
func (c *Client) TakeOver(ctx context.Context, region string, force bool) (*starling.Takeover, error) {
	return fetch[*starling.Takeover](ctx, c, http.MethodPost, "/v1/regions/"+url.PathEscape(region)+"/takeover", nil, map[string]bool{"force": force})
}

// RemoveRegion removes a region that is unreachable and is the home of no app, and revokes the tokens that it created.
func (c *Client) RemoveRegion(ctx context.Context, region string) (*starling.RemovedRegion, error) {
	return fetch[*starling.RemovedRegion](ctx, c, http.MethodDelete, "/v1/regions/"+url.PathEscape(region), nil, nil)
}

// InRegion returns a client whose calls about nodes, cells, join tokens, warnings and ailments are served by the named
// region, as is ForceLeave. RotateCells is not.
func (c *Client) InRegion(_ context.Context, region string) (*Client, error) {
	if err := starling.CheckName("region", region); err != nil {
		return nil, err
	}
	out := *c
	out.region = region
	return &out, nil
}

// regional adds the region of InRegion to a path.
func (c *Client) regional(path string) string {
	switch {
	case c.region == "":
		return path
	case strings.Contains(path, "?"):
		return path + "&region=" + url.QueryEscape(c.region)
	}
	return path + "?region=" + url.QueryEscape(c.region)
}
