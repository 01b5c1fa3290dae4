// Package agent is a machine: it learns what to run, fetches it together with the
// other machines of its region, puts it into service, and reports.
//
// The parts:
//
//   - agent.go: Run, and the loop that alone owns the state. Workers move bytes and
//     wait; they tell the loop by events. fault.go: what becomes of a bug in one of them.
//     machinefault.go: the test of the machine's disk. problem.go: which errors are its fault.
//   - goals.go, app.go, operation.go: the shell around package appstate, which decides what an app runs.
//     imagecheck.go, provenance.go: checks before a release counts as staged. deletion.go: the files of deleted apps.
//   - stagedbuilds.go: when builds are downloaded ahead of their deployment.
//   - activate.go: a switch, from top to bottom. Its steps are in beforestart.go, handover.go (with overlap) and stopfirst.go
//     (without). switchrecord.go: its commit. rollback.go: reverts and second starts. previous.go: tests of the previous release.
//     deregister.go, register.go: leaving and joining load balancers. turn.go: waiting under max_unavailable.
//   - appops.go: selects a release's driver (package driver), and stops it. restore.go: starts an accepted release again.
//     remark.go: what an operation is waiting for.
//   - swarmrunner.go, links.go, fetch.go, download.go, downloadprepare.go, offer.go, trees.go: the shell around the swarm's brain
//     (package swarm); wire.go: the frames of a link between two machines; swarmslots.go: how many
//     swarms a machine is in; rest.go: links that
//     nobody needs; older.go: the release against which patches are asked for.
//   - disk.go, record.go, release.go: what stands on disk, and in which order it is written.
//     recycle.go: what a new release takes from earlier ones. verify.go: whether it is still what was built.
//     statecopy.go, reserve.go: copies of records, and disk space for them.
//   - catalog.go, blobs.go, frames.go: what is served to other machines.
//   - metrics.go, traces.go: telemetry.
//   - parts.go, ports.go, proxyports.go, machineport.go: a release's processes and ports.
//     users.go, passwd.go: its user. succession.go, dataowner.go: who owns its data when the user changes.
//   - host.go: scopes of systemd, and the host's shutdown. endapps.go: taking a machine out of service.
//     subprocess.go: the main function of keepers, proxies and the like.
//   - inherit.go, earlieruser.go: the behaviour of earlier agents that apps keep.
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
