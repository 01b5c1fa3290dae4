// Package packaging defines the version numbers. Its other tests, which `make test-package` runs, make a release and follow
// docs/install.md with it on fresh Debian hosts.
package packaging
