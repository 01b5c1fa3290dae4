// Package container runs releases that are container images, on runc or crun, without a daemon.
//
// It does not supervise anything. A Container rewrites the commands of a release so that they start through a launcher,
// and the native driver runs, checks, switches and adopts them like any other process:
//
//	keeper → launcher, which becomes the runtime → init → the image's program
//
// The launcher has a mount namespace of its own. The overlay, the runtime's state and its configuration, which holds
// secrets, exist only there, so nothing is left mounted or stale when a container is killed. The runtime gets no
// cgroup: the container stays in the keeper's, where the app's limits apply.
//
// A Store unpacks layers as stubs that refer to a shared oci.FileStore, or in full if the kernel cannot mount stubs
// (layers.go). A new layer reuses the inodes of one that has just become unused (spares.go).
//
// Containers share the host's network, unless container.port gives them their own (package netns).
// They run in a user namespace, so their root user has no privilege on the host.
package container
