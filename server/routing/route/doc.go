// Package route finds the server that must handle a request, and forwards the request to it.
//
//   - router.go: the Router and its transports. findleader.go: finding a region's leader and an app's home region.
//   - hop.go: requests to a leader, which are cancelled when it is lost; package forward retries them.
//   - neighbour.go: requests to any server of another region. suspects.go: recently unresponsive servers.
//
// It has no long-lived goroutines.
package route
