// Package engine builds Dockerfiles with BuildKit or buildah, in a sandbox. The worker fetches base images, so an engine
// gets no credentials.
//
//   - engine.go: finding and testing the programs. sandbox.go: the namespaces and mounts.
//   - store.go: an app's cached layers and their size limit. request.go: what both engines need for a build.
//   - buildkit.go: Docker's own engine. Its daemon runs for one build.
//   - buildah.go: the engine that distributions package. versions.go, ignore.go, corrections.go and differences.go cover
//     what it does differently.
//
// # Isolation
//
// Both engines isolate RUN steps, but themselves resolve paths and URLs that a Dockerfile chooses, and released versions let those
// reach the host (CVE-2024-1753, CVE-2024-23651). So the whole engine runs in bubblewrap, where it sees only the system's programs, the
// checkout and the app's own store. It has capabilities only in its own user namespace (package userns). Within that, runc or crun
// confine each RUN step with Docker's capabilities and a seccomp profile, and no further user namespace can be created.
//
// The worker reads the built image through os.Root, because the sandbox could leave symlinks in its directory.
//
// The package starts no goroutine. The caller's Runner starts the processes and enforces the limits.
package engine
