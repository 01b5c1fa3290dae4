// Package agent is a machine: it learns what to run, fetches it together with the
// other machines of its region, puts it into service, and reports.
//
// The parts:
//
//   - agent.go: Run, and the loop that alone owns the state. Workers move bytes and
//     wait; they tell the loop by events. fault.go: what becomes of a bug in one of them.
//     machinefault.go: the test of the machine's disk. previous.go: checks of the previous release.
//   - goals.go, app.go, operation.go: the shell around package appstate, which decides what an app runs. staging.go: image checks.
//     deletion.go: the files of deleted apps. rollback.go: the waits that a rollback shortens. problem.go: errors as appstate gets them.
//   - stagedbuilds.go: when builds are downloaded ahead of their deployment.
//   - swarmrunner.go, links.go, fetch.go, download.go, prepare.go, offer.go: the shell around the swarm's brain
//     (package swarm); wire.go: the frames of a link between two machines; swarmslots.go: how many
//     swarms a machine is in; rest.go: links that
//     nobody needs; older.go: the release against which patches are asked for.
//   - disk.go, record.go, release.go: what stands on disk, and in which order it is written.
//     recycle.go: what a new release takes from earlier ones. verify.go: whether it is still what was built. provenance.go: whether the app accepts who built it.
//   - catalog.go, blobs.go, frames.go: what is served to other machines.
//   - metrics.go: what Prometheus is told.
//   - operator.go: selects a release's driver (package driver), restores and withdraws it. activate.go: hooks, the current
//     link, and the way back. switchrecord.go: the commit of a switch. reserve.go: disk space for records.
//     restoring.go: interrupted reverts and rollbacks. deregister.go, register.go: leaving and joining load balancers.
//     turn.go: waiting under max_unavailable. secondstart.go: repeating a trial after a crash.
//   - parts.go, ports.go, machineport.go, proxyports.go, user.go, users.go: a release's processes, ports and user.
//   - host.go: scopes of systemd, and the host's shutdown. passwd.go: accounts for the users of apps.
//   - upgrade.go: the behaviour of earlier agents that apps keep.
//   - environ.go: variables. binary.go: the program behind $STARLING_BIN. Secrets are in package vault.
//   - approutes.go, runonce.go: what apps print, and commands beside them. written.go: files that they write beside their code.
//   - report.go, status.go: reports. downloadstats.go, meter.go, account.go: where chunks came from, and
//     what limited their pace.
//
// Long-lived goroutines: the loop (the apps, the swarm runner), the goal poller, the reporter
// (the pace of reports), the acceptors of links and of blob streams, two for each
// link, and those of the drivers. A reader of an app's output has one,
// a command beside an app three; they end with it. An app has one until its register hook has succeeded.
package agent
