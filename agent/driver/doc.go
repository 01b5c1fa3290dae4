// Package driver defines how the agent runs releases, and has what all drivers share.
// Package native runs programs under keepers, package systemd runs units, and Files runs nothing.
//
//   - driver.go: the interfaces. spec.go: what a driver is told about a release. part.go: errors of one of its parts.
//   - files.go: the driver of releases that only have files and hooks.
//   - board.go, crashes.go: the condition of a running release, and its recent crashes.
package driver
