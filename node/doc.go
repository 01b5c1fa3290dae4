// Package node runs one agent process: it reads the agent file, opens the ports, and starts each role with its
// dependencies. Package cmd/cli runs it, and tests start it in-process.
//
// The parts:
//
//   - run.go: Run, the startup and shutdown sequence. process.go: state shared by all roles.
//   - run_server.go, run_cache.go, run_machine.go, run_worker.go, run_roles.go: the wiring of each role's packages.
//     run_keeper.go: the small process that supervises one running app.
//   - config*.go: the agent file. settings.go: its resolved form, which the other files use.
//   - reload.go: reloading settings at run time, and the socket for `starling agent reload`.
//   - enrol.go: a new machine's certificate. place.go, ticket.go: its cell, also after a restart
//     without servers. peers.go: the members that it knows. feedfile.go: saving its state after a full disk.
//   - certificates*.go: the process's certificates, and the loops that reload, renew and report them to the leader.
//   - servers.go: the transport to any server of the region.
//   - secrets.go: the keys with which servers encrypt secrets; the configured gossip key and its relation to the keyring.
//   - heap.go: a server's garbage collection. metrics.go: Prometheus metrics common to all roles, and their listener.
package node
