package transport

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/raft"
)

// RaftLayer returns the streams of KindRaft. A raft.ServerAddress is the advertised address of an endpoint.
func (e *Endpoint) RaftLayer() *RaftLayer {
	return &RaftLayer{listener: e.newListener(KindRaft)}
}

// RaftLayer accepts and opens the Raft streams of a server.
type RaftLayer struct{ *listener }

// DialServer opens a stream to the server of this region whose certificate has the name id.
// A timeout of 0 means none but the endpoint's own.
func (r *RaftLayer) DialServer(id raft.ServerID, to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx := r.ctx
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	c, err := r.endpoint.DialServer(ctx, string(to), KindRaft, r.endpoint.credentials.Load().Identity.Region, string(id))
	if err != nil {
		return nil, err
	}
	return c, nil
}
