// Package raftfsm is the cluster's brain: a pure state machine that a region's
// Raft log drives. It holds apps, deployments, goals, artifacts, releases, tokens
// and regions, and decides which transition is legal.
//
// It has no clock, no randomness and no I/O: commands carry their time and IDs, so
// the same log gives the same state, byte for byte, on every server. Refusals are
// results, never panics.
//
// Records are never changed in place: a transition copies, changes the copy and
// puts it. A View is therefore one consistent state for as long as it is held.
//
// The parts:
//
//   - command.go, commands.go, entry.go: the commands, what each does, and log entries made of them.
//   - level.go, features.go: which commands a program of the version before cannot apply. Servers check
//     that before the commit (package raftnode); upgrade_test.go runs the release in
//     packaging/previous.
//   - schema.go, store.go, state.go: the tables, the B-trees below them, and the transaction of
//     one entry. view.go: what readers see. snapshot.go: the state as bytes. fsm.go: the adapter
//     to hashicorp/raft.
//   - deployments.go, jobs.go, rollout.go, steps.go, hooks.go: a deployment from its submission to its end.
//     sources.go: the ref, image or promoted release that it deploys. rollback.go, orders.go (stop, start, restart), deletion.go: those
//     that build nothing. preempt.go: how a rollback replaces unfinished deployments. pass.go: how an urgent one passes held ones.
//   - builds.go: builds without a deployment. keptbuilds.go: keeping and staging their artifacts. schedules.go: scheduled jobs.
//   - goals.go: what machines are to run, and the releases that they may return to. baseline.go: the release for machines that have missed it.
//   - waves.go: the size of a wave. approvals.go: who lets a deployment roll out. verdicts.go: what metrics say of a wave.
//   - trial.go, releasestate.go: whether a release is on trial, proven or rejected. watch.go, watch_level9.go: which one is watched.
//     fallback.go: automatic rollbacks. postpone.go: the deployments that wait for one. unhealthy.go: the event of a failing release.
//   - rules.go: who may do what, and which apps are private. signouts.go: sessions that were ended.
//   - secrets.go, secretcopies.go: sealed values, and those of other regions. secretrotation.go: those of webhooks and sinks.
//   - roster.go, machines.go, cells.go, jointokens.go: who the region's machines are, and in
//     which cell. hostjoin.go: servers, caches and workers that join. removals.go: machines that were removed or replaced.
//     lostenrolment.go: those that a snapshot lacks.
//   - mirror.go: copies of what is homed in other regions. takeover.go, fence.go, votes.go: how a
//     home moves, for the new one, the others and those who vote; takeover_model_test.go tries
//     all that can happen. move.go: one app gets another home. regionremoval.go: a region is removed.
//   - scope.go: which regions take part in a deployment. skip.go: going on without one. missedhooks.go: the hooks that a
//     skipped region has missed. catchup.go: running them on its return.
//   - inventory.go, repair.go: finding and repairing differences between regions. newercopies.go: copies that are better than
//     their home's records. reconcile.go: what a home keeps of the records that it overwrites. rivals.go: names with two homes.
//   - claims.go, owners.go: the apps that artifacts and other records belong to.
//   - audit.go: the audit trail. auditentry.go: what a command leaves in it. auditblock.go: its chains, and their retention.
//   - history.go, keys.go: the archive of ended deployments and their idempotency keys.
//   - quotas.go, discards.go: what is kept of an app, and what was deleted. artifactlimit.go: how many artifacts a region keeps.
//   - restore.go: the state with which a restored region goes on. restoremerge.go: what it keeps
//     of the present. restorechanges.go: the list of its effects. restorefeed.go: what it takes from machines.
//     refound.go: a restore onto new servers. undone.go: the deployments that it has removed.
//
// What a command does to the state reads as a story in testdata/*.txt.
package raftfsm
