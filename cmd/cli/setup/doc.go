// Package setup turns a host into part of a cluster: `starling cluster init` and `join`.
//
// A host runs up to two agents, as the manual procedure has it: one for the server, cache and worker roles as the user
// starling, and one for the machine role as root. Everything is checked before anything is written, and the record in
// setup.json is written last. Once that exists, both commands only start what is not running, so they can be repeated.
//
//   - setup.go: the two commands. found.go and join.go: where a host's files come from.
//   - restore.go: a region from its backup. survivors.go: who answers at the backup's addresses.
//   - objectstore.go: the files of an object store. storeprobe.go: trying it first.
//   - token.go: the text that one command prints and the other takes.
//   - files.go: agent files and keys. units.go: systemd. start.go: waiting for the agents, and a region's first tokens.
package setup
