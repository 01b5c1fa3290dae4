// Package rpc is the internal protocol between the processes of Starling: JSON
// over HTTP/1.1 on QUIC streams. It holds the routes, the messages and a typed
// client; package server serves them. HTTP/1.1 brings cancellation, streaming, keep-alive
// and time-outs with net/http, and its reverse proxy for what a follower passes on.
//
// Every server answers. Routes marked Leader in routes.go are passed on by a follower to its
// leader, with the caller's verified identity in HeaderPeer, which only servers may set.
// Errors are status codes: 400 invalid, 403 forbidden, 404 not found, 409 conflict,
// 410 fenced, 503 unavailable (retry with back-off), with a Problem as the body.
//
// Feeds and reports are compressed where both sides support it: compress.go.
package rpc
