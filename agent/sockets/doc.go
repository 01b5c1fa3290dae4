// Package sockets inspects the sockets of this machine, and steers connections among listeners that share an address.
//
//   - sockets.go: listeners and connections, and the processes that hold them.
//   - reuseport.go: SO_REUSEPORT groups and the programs that choose among their members.
//   - connections.go: whether a process tree has connections, or has accepted a particular one.
//   - ignore.go: turning new connections away from a program that is about to stop.
//   - bound.go: UDP and Unix sockets that a second copy of a program could not share.
package sockets
