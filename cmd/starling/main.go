// Command starling is the one binary of Starling: server, cache, worker, machine and CLI.
// Package cli has the commands.
package main

import "github.com/starlingdeploy/starling/cmd/cli"

// version is set by the linker.
var version string

func main() { cli.Main(version) }
