// Package proxy owns one public port of an app and forwards to the private ports of its releases.
// It runs as a process of its own, so it keeps serving while the agent is stopped or upgraded.
//
//   - pool.go: the backends, how one is chosen, and how requests wait while there is none.
//   - http.go: HTTP/1.1, h2c and upgrades, routed by request. tcp.go: plain TCP, routed by connection.
//   - server.go: the public listener and the control socket. control.go: the control protocol and its client.
//   - process.go: starting the process, and its main function.
//
// The process has one goroutine for each listener and for each connection, and a second for each TCP connection.
package proxy
