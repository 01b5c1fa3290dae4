// Package netns gives a container a private network, without changing the host's interfaces, routes or firewall.
//
// The container's launcher calls Enter, which creates a network namespace and starts a sidecar process in it:
//
//	inbound:  proxy → private port on the host's loopback → sidecar → the container's port
//	outbound: container → tap device → slirp4netns → sockets of the host
//
// The sidecar listens on a private port only while the container listens on its own, so health checks and the proxy
// can treat it as the app. The port forwarding of slirp4netns and pasta always listens.
//
// The sidecar and slirp4netns ignore stop signals, and exit after the launcher. If either exits first, the launcher is killed.
package netns
