// Package route finds the server that must answer a request, and carries the request there.
//
//   - router.go: the Router and its transports. findleader.go: who leads a region, and which region is an app's home.
//   - hop.go: requests to a leader, which end when it is lost; package forward repeats them.
//   - neighbour.go: requests to any server of another region. suspects.go: servers that recently did not answer.
//
// It has no long-lived goroutines.
package route
