// Package packaging has no code but tests, which `make test-package` runs: they make a release, and follow
// docs/install.md with it on fresh Debian hosts.
package packaging
