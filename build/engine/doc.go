// Package engine builds Dockerfiles with buildah, in a sandbox. The worker fetches base images, so buildah gets no credentials.
//
//   - engine.go: finding and testing the programs. versions.go: what each version of buildah can do.
//   - corrections.go: instructions that work around its faults.
//   - sandbox.go: the namespaces and mounts.
//   - store.go: an app's cached layers and their size limit. build.go: loading base images, and building.
//
// # Isolation
//
// buildah isolates RUN steps, but itself resolves paths and URLs that a Dockerfile chooses, and released versions let those
// reach the host (CVE-2024-1753). So all of buildah runs in bubblewrap, where it sees only the system's programs, the
// checkout and the app's own store. It has capabilities only in its own user namespace (package userns). Within that, runc or crun
// confine each RUN step with Docker's capabilities and a seccomp profile, and no further user namespace can be created.
//
// The worker reads the built image through os.Root, because the sandbox could leave symlinks in its directory.
//
// The package starts no goroutine. The caller's Runner starts the processes and enforces the limits.
package engine
