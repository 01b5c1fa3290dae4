// Package process is one agent process: it reads the agent file, opens the ports, and starts
// each role with all that it needs. Package cmd/cli runs it, and tests start it in their own
// process.
//
// The parts:
//
//   - run.go: Run, from top to bottom. process.go: what all roles share.
//   - run_server.go, run_cache.go, run_machine.go, run_roles.go: the roles, which read like a diagram of
//     the packages. run_keeper.go: the small process that holds one running app.
//   - config*.go: the agent file. settings.go: what it comes to, which all others read.
//   - reload.go: other settings while it runs. reload_socket.go: how `starling agent reload` asks for that.
//   - enrol.go: a new machine's certificate. place.go, ticket.go: its cell, also after a restart
//     without servers. peers.go: the members that it knows.
//   - certificates*.go: what the process holds, and the loops that read it again, renew it and tell the leader.
//   - servers.go: the way to any server of the region. secrets.go: keys of what servers seal.
//   - gossipkey.go: the agent file's key beside the keyring.
//   - heap.go: when a server collects garbage. metrics.go: what all roles tell Prometheus, and where.
package process
