package server_test

import (
	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/membership"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/httpapi"
	"github.com/starlingdeploy/starling/server/raftnode"
)

// What stands behind the interfaces of this package, and before them.
var (
	_ httpapi.Backend = (*server.Server)(nil)
	_ server.Raft     = (*raftnode.Node)(nil)
	_ server.Members  = (*membership.Pool)(nil)
	_ server.Blobs    = (*blobcache.Region)(nil)
)
