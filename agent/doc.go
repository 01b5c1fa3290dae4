// Package agent is a machine: it learns what to run, fetches it together with the
// other machines of its region, puts it into service, and reports.
//
// The parts:
//
//   - agent.go: Run, and the loop that alone owns the state. Workers move bytes and
//     wait; they tell the loop by events. fault.go: what becomes of a bug in one of them.
//   - goals.go, app.go: goals, and reconcile, which does the next thing that brings an
//     app nearer to its goal. leaving.go, deletion.go: apps that this machine no longer runs.
//     rollback.go: how rollbacks and reverts interrupt an activation.
//   - swarmrunner.go, links.go, fetch.go, download.go, prepare.go, offer.go: the shell around the swarm's brain
//     (package swarm); wire.go: the frames of a link between two machines; swarmslots.go: how many
//     swarms a machine is in; rest.go: links that
//     nobody needs; older.go: the release against which patches are asked for.
//   - disk.go, record.go, release.go: what stands on disk, and in which order it is written.
//     verify.go: whether it is still what was built. provenance.go: whether the app accepts who built it.
//   - catalog.go, blobs.go, frames.go: what is served to other machines.
//   - metrics.go: what Prometheus is told.
//   - activate.go, health.go, witness.go, falls.go: hooks, the current link, health checks, what
//     fails after a success, and the way back.
//   - keeper.go: what keeps a release running. service.go, crew.go: programs, each held by a process
//     of its own (keeperproc.go; keeperconn.go is the agent's end) that outlives the agent. unit.go,
//     systemd.go: a unit of systemd, which the agent only starts and stops for an activation, since
//     whoever wrote it wants its rules.
//   - beside.go, handover.go, enter.go, porch.go, hangup.go: one release takes over from another
//     at the same port, and no request is refused. ports.go, machineport.go: who may have which.
//   - upgrade.go: the behaviour of earlier agents that apps keep.
//   - environ.go, variables.go, vault.go, veil.go, outputmask.go: variables and secrets, also in what apps print.
//   - output.go, outputread.go, approutes.go, runonce.go: what apps print, and commands beside them.
//   - report.go, status.go, fulldisk.go: reports. downloadstats.go, meter.go, account.go: where chunks came from, and
//     what limited their pace.
//
// Long-lived goroutines: the loop (the apps, the swarm runner), the goal poller, the reporter
// (the pace of reports), the acceptors of links and of blob streams, two for each
// link, and one for each running program or unit, which owns it. A reader of an app's output has one,
// a command beside an app three; they end with it.
package agent
