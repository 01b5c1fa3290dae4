package rpc

import "context"

// RouteCellDisk asks a machine for its free disk space.
const RouteCellDisk = "GET /cell/v1/disk" // any member; callers: server

// CellDisk describes the file system of a machine's data directory.
type CellDisk struct {
	FreeBytes int64 `json:"free_bytes"` // available to unprivileged users
}

// CellDisk calls RouteCellDisk.
func (c *Client) CellDisk(ctx context.Context) (CellDisk, error) {
	var out CellDisk
	err := c.call(ctx, RouteCellDisk, "", nil, nil, &out)
	return out, err
}
