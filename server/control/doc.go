// Package control is what a region's leader remembers and decides. It reads no clock, does no
// I/O and starts no goroutine: package server drives it on wall time, the simulators under
// bench on virtual time.
//
// What must survive is in the Raft state (package raftfsm). What changes by the second
// (heartbeats, build logs, reports of machines and caches, addresses in other regions) is in
// LeaderState, which begins empty with each term. The reporters speak again within seconds,
// so nothing of value is lost with a leader.
//
// LeaderState.Decide takes the committed state and the time, and returns commands to propose.
//
// LeaderState joins the packages below this one, which are as pure: workers, joblog, cells, placement (the caches),
// neighbours (the other regions) and election. Package bounds limits what they take from reports.
//
// The files of this package:
//
//   - leader.go: LeaderState. informed.go: what a new leader does not know yet. stalls.go: deadlines wait where the
//     leader's process stood still. tablecache.go, opengoals.go: what each round reads of the state.
//   - conditions.go: what each phase waits for or fails by. The conditions are in queuewaits.go, workerwait.go, hookwaits.go,
//     regionwaits.go, machinewaits.go, holds.go, freeze.go and the files of their subjects. urgent.go: who passes a held deployment.
//   - decide.go, steps.go, tally.go, vacant.go: timers, counts and the next step. ending.go: failures.
//     answer.go, explain.go, remarks.go: the waits, for queries. progress.go, estimate.go, marks.go, windows.go,
//     curve.go: how far it is, when it will have ended, and its timeline.
//   - leases.go: the leases of builds. buildforecast.go: how long a queued build will wait for a worker.
//   - builds.go: builds without a deployment, from replication to staging.
//   - waves.go: whether a wave is full. wavepools.go: which machines fill it. turns.go: max_unavailable.
//   - verdict.go: when Prometheus is asked about a wave, and what its answer means.
//   - traffic.go: a wave's traffic verdict. watch.go: when a release is reverted after its deployment.
//     unproven.go: failing requests where no proven release serves for a comparison.
//     failingrequests.go, announcer.go: when it is reported as unhealthy instead.
//   - brokennodes.go: nodes that are alive but broken. leftbehind.go: deployments without them.
//     failingmachines.go: when crashed and failed machines end a release. hostfaults.go: shortages and wrong clocks of nodes.
//   - regionreports.go, homereports.go: reports to an app's home. mirror.go: the batches that regions exchange.
//   - replication.go: transfer times between regions. copies.go: who holds an artifact.
//   - unreachable.go: regions that are away, empty or excluded. catchup.go: their return. conflicts.go: names with two homes.
//   - regional.go, inheriteddefaults.go: the region's own record. cellkeeper.go: when a cell is split or merged.
//     certificates.go: renewals. upgrades.go: the order of restarts in a self-upgrade.
//   - appcounts.go, census.go, wantedrelease.go: what machines run, compared with what was asked for.
//     reverting.go: machines that have yet to leave a failed release. appref.go: telling apps of one name apart.
//   - readiness.go, portclash.go: what a plan needs to know of machines.
//   - proof.go: whether a release may be promoted. ancestry.go: which environment is ahead of which.
//   - ailments.go, warnings.go: apps and machines that are not well.
package control
