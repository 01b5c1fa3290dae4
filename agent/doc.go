// Package agent is a machine: it learns what to run, fetches it together with the
// other machines of its region, puts it into service, and reports.
//
// The parts:
//
//   - agent.go: Run, and the loop that alone owns the state. Workers move bytes and
//     wait; they tell the loop by events. fault.go: what becomes of a bug in one of them.
//     machinefault.go: the test of the machine's disk, and which errors are its fault.
//   - goals.go, app.go, operation.go: the shell around package appstate, which decides what an app runs. staging.go: checks of images and provenance.
//     deletion.go: the files of deleted apps.
//   - stagedbuilds.go: when builds are downloaded ahead of their deployment.
//   - swarmrunner.go, links.go, fetch.go, download.go, prepare.go, trees.go: the shell around the swarm's brain
//     (package swarm); wire.go: the frames of a link between two machines; trees.go: how many
//     swarms a machine is in; rest.go: links that
//     nobody needs; older.go: the release against which patches are asked for.
//   - disk.go, record.go, release.go: what stands on disk, and in which order it is written.
//     recycle.go: what a new release takes from earlier ones. verify.go: whether it is still what was built.
//   - catalog.go, blobs.go, frames.go: what is served to other machines.
//   - telemetry.go: metrics and traces.
//   - operator.go: selects a release's driver (package driver), restores and withdraws it. activate.go: hooks, the current
//     link, and the way back. switchrecord.go: the commit of a switch. statecopy.go: copies of records, and disk space for them.
//     rollback.go: the previous release, reverts, and second starts. deregister.go, register.go: leaving and joining load balancers.
//     turn.go: waiting under max_unavailable.
//   - parts.go, ports.go, machineport.go, users.go: a release's processes, ports and user.
//   - host.go: scopes of systemd, and the host's shutdown.
//   - binary.go: self-upgrades, and the behaviour of earlier agents that apps keep.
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
