package client

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// regionalLevel is the first level at which servers forward requests by ?region.
const regionalLevel = 7

// InRegion returns a client whose calls about nodes, cells, join tokens, warnings and ailments are served by the named
// region, as is ForceLeave. RotateCells is not. It fails with ErrConflict if a server of the called region is older than
// 0.5.0, because that one would act on its own region instead.
func (c *Client) InRegion(ctx context.Context, region string) (*Client, error) {
	if err := starling.CheckName("region", region); err != nil {
		return nil, err
	}
	l, err := c.Leader(ctx)
	if err != nil {
		return nil, err
	}
	if l.Region != region && l.Level < regionalLevel {
		return nil, fmt.Errorf("%w: a server of region %s is too old to forward this request: use the address of a server in %s", starling.ErrConflict, l.Region, region)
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
