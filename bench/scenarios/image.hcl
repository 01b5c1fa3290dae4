# A container image and an update of it, from a registry to four machines, beside podman pull.
# It needs root, docker-registry, runc and podman.

scenario "image" "4 machines" {
  machines = 4
  bytes    = "100MB"
}
