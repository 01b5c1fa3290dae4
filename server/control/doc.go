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
// The parts:
//
//   - leader.go: LeaderState. stalls.go: deadlines wait where the leader's process stood still.
//   - conditions.go: what each phase waits for or fails by. The conditions are in queuewaits.go, regionwaits.go,
//     machinewaits.go, holds.go, freeze.go and the files of their subjects. urgent.go: who passes a held deployment.
//   - decide.go, steps.go, tally.go, vacant.go: timers, counts and the next step. ending.go: failures.
//     answer.go, explain.go: the waits, for queries. progress.go, estimate.go, marks.go,
//     curve.go: how far it is, when it will have ended, and its timeline.
//   - builds.go: builds without a deployment, from replication to staging.
//   - waves.go: a wave's size in each zone, the machines that a region offers for it, and whether it is full.
//   - verdict.go: when Prometheus is asked about a wave, and what its answer means.
//   - traffic.go: a wave's traffic verdict. watch.go: when a release is reverted after its deployment.
//     unproven.go: failing requests where no proven release serves for a comparison.
//     failingrequests.go: when it is reported as unhealthy instead.
//   - leasequeue.go, jobline.go, workerchoice.go: which worker gets which job. jobs.go, hookboard.go, joblog.go:
//     heartbeats and logs of builds and hooks.
//   - claims.go, wants.go, drafts.go, caches.go: what caches are to hold, and do.
//   - cellreport.go, cellboard.go, cellcount.go: the region's machines, as their cells report
//     them. cells.go: when a cell is split or merged.
//   - presence.go: which machines are alive and serve, and what a new leader does not know yet.
//   - cellroster.go: reports counted by an older roster, and the grace period of suspected machines.
//   - cellfaults.go: nodes that are alive but broken. leftbehind.go: deployments without them.
//   - regional.go, homereports.go, directory.go: what regions tell each other.
//   - workerchoice.go: cordons, build.workers and earlier failures. hostfaults.go: shortages and wrong clocks of nodes.
//   - workerwait.go: how long a queued build will wait for a worker.
//   - links.go: round trip, loss and throughput between regions. replication.go: transfer times estimated from them.
//   - unreachable.go: regions that are away, empty or excluded. catchup.go: their return. conflicts.go: names with two homes.
//   - inventory.go, census.go: what machines run, compared with what was asked for.
//   - reverting.go: machines that have yet to leave a failed release.
//   - proof.go: whether a release may be promoted, and which environment is ahead of which.
//   - ailments.go, warnings.go: apps, caches and machines that are not well.
//   - election.go: which region may act as a home, and when another is to take over.
package control
