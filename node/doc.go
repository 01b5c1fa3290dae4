// Package node runs one agent process: it reads the agent file, opens the ports, and starts each role with its
// dependencies. Package cmd/cli runs it, and tests start it in-process.
//
// The parts:
//
//   - run.go: Run, the startup and shutdown sequence. process.go: state shared by all roles.
//   - run_server.go, run_cache.go, run_machine.go, run_worker.go, run_roles.go: the wiring of each role's packages.
//     run_keeper.go: the small process that supervises one running app.
//   - config*.go: the agent file. settings.go: its resolved form, which the other files use. log.go: the logger.
//   - reload.go: reloading settings at run time. socket.go: the local socket for `starling agent reload` and other commands.
//   - enrol.go: a new machine's certificate. place.go, ticket.go: its cell, also after a restart
//     without servers. peers.go: the members that it knows. feedfile.go, pendingwrites.go: saving its state, also after a full disk.
//   - certificates*.go: the process's certificates, and the loops that reload, renew and report them to the leader.
//   - servers.go, servernames.go: the transport to any server of the region. address.go: this host's own address.
//   - secrets.go: the keys with which servers encrypt secrets. gossipkey.go: the configured gossip key and its relation to the keyring.
//   - objectstore.go: an agent's use of the object store. objectstore_offline.go, restore.go: for commands that run without an agent.
//   - joinfiles.go: what a server gives a joining host. diagnosis.go: the agent's part of `starling doctor`.
//     hostwatch.go: shortages of the host, and steps of its clock.
//   - heap.go: a server's garbage collection. metrics.go: Prometheus metrics common to all roles, and their listener.
package node
