package server_test

import (
	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/membership"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/appio"
	"github.com/starlingdeploy/starling/server/artifacts"
	"github.com/starlingdeploy/starling/server/httpapi"
	"github.com/starlingdeploy/starling/server/raftnode"
	"github.com/starlingdeploy/starling/server/route"
	"github.com/starlingdeploy/starling/server/sinks"
	"github.com/starlingdeploy/starling/server/trail"
)

// What stands behind the interfaces of this package, and before them.
var (
	_ httpapi.Backend   = (*server.Server)(nil)
	_ httpapi.Router    = (*route.Router)(nil)
	_ httpapi.Artifacts = (*artifacts.Store)(nil)
	_ httpapi.Sinks     = (*sinks.Service)(nil)
	_ httpapi.Auditor   = (*trail.Trail)(nil)
	_ httpapi.AppIO     = (*appio.Service)(nil)
	_ server.Raft       = (*raftnode.Node)(nil)
	_ server.Members    = (*membership.Pool)(nil)
	_ server.Blobs      = (*blobcache.Region)(nil)
)
