package client

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Leader says who leads the server's region.
func (c *Client) Leader(ctx context.Context) (starling.LeaderStatus, error) {
	return fetch[starling.LeaderStatus](ctx, c, http.MethodGet, "/v1/status/leader", nil, nil)
}

// RaftPeers returns the Raft configuration of the server's region.
func (c *Client) RaftPeers(ctx context.Context) ([]starling.RaftPeer, error) {
	return fetch[[]starling.RaftPeer](ctx, c, http.MethodGet, c.staleIfAsked("/v1/operator/raft"), nil, nil)
}

// RemovePeer takes a server out of the Raft configuration.
func (c *Client) RemovePeer(ctx context.Context, name string) error {
	return c.do(ctx, http.MethodDelete, "/v1/operator/raft/"+url.PathEscape(name), nil, nil, nil)
}

// TransferLeadership makes another server lead.
func (c *Client) TransferLeadership(ctx context.Context) error {
	return c.do(ctx, http.MethodPost, "/v1/operator/raft/transfer-leadership", nil, nil, nil)
}

// TransferLeadershipTo asks the named server, or any other one if name is empty, to become leader. Call Leader to see
// the result.
func (c *Client) TransferLeadershipTo(ctx context.Context, name string) error {
	return c.do(ctx, http.MethodPost, "/v1/operator/raft/transfer-leadership?to="+url.QueryEscape(name), nil, nil, nil)
}

// Ready returns nil if the called server is ready to serve requests. It needs no token.
func (c *Client) Ready(ctx context.Context) error {
	return c.do(ctx, http.MethodGet, "/readyz", nil, nil, nil)
}

// JoinServers makes the server join the gossip of others; it returns how many answered.
func (c *Client) JoinServers(ctx context.Context, addrs []string) (int, error) {
	out, err := fetch[struct {
		Joined int `json:"joined"`
	}](ctx, c, http.MethodPost, "/v1/operator/join", nil, map[string][]string{"addrs": addrs})
	return out.Joined, err
}

// ForceLeave marks a failed member as gone for good.
func (c *Client) ForceLeave(ctx context.Context, name string) error {
	return c.do(ctx, http.MethodPost, c.regional("/v1/operator/force-leave"), nil, map[string]string{"name": name}, nil)
}

// LeaveServer takes the very server that is called out of its region for good; it stops.
func (c *Client) LeaveServer(ctx context.Context) error {
	if len(c.servers.urls) > 1 {
		return starling.Invalidf("addr", "lists %d servers: specify only the one that should leave", len(c.servers.urls))
	}
	return c.do(ctx, http.MethodPost, "/v1/operator/leave", nil, nil, nil)
}

// ServerHealth returns how the servers of the region are, as their leader sees them.
func (c *Client) ServerHealth(ctx context.Context) (starling.RaftHealth, error) {
	return fetch[starling.RaftHealth](ctx, c, http.MethodGet, c.staleIfAsked("/v1/operator/autopilot/health"), nil, nil)
}

// SaveSnapshot copies the region's state to w. Whether it is whole shows its last line,
// a checksum: see raftfsm.Inspect.
func (c *Client) SaveSnapshot(ctx context.Context, w io.Writer) error {
	res, err := c.request(ctx, http.MethodGet, "/v1/operator/snapshot", nil, nil)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if _, err := io.Copy(w, res.Body); err != nil {
		return fmt.Errorf("save a snapshot: %w", err)
	}
	return nil
}

// RestoreSnapshot puts a saved state in place of the region's, and returns what that is.
func (c *Client) RestoreSnapshot(ctx context.Context, r io.Reader) (starling.SnapshotInfo, error) {
	return c.putSnapshot(ctx, "/v1/operator/snapshot", r)
}

// PreviewRestore returns what RestoreSnapshot would, and changes nothing.
func (c *Client) PreviewRestore(ctx context.Context, r io.Reader) (starling.SnapshotInfo, error) {
	return c.putSnapshot(ctx, "/v1/operator/snapshot/preview", r)
}

func (c *Client) putSnapshot(ctx context.Context, path string, r io.Reader) (starling.SnapshotInfo, error) {
	var info starling.SnapshotInfo
	res, err := c.request(ctx, http.MethodPut, path, http.Header{"Content-Type": {"application/x-ndjson"}}, r)
	if err != nil {
		return info, err
	}
	defer res.Body.Close()
	if err := json.NewDecoder(io.LimitReader(res.Body, MaxBodyBytes)).Decode(&info); err != nil {
		return info, fmt.Errorf("restore a snapshot: %w", err)
	}
	return info, nil
}
