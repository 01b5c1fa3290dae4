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
//     sources.go: the ref, image or promoted release that it deploys. rollback.go, orders.go (stop, start, restart, delete): those
//     that build nothing. preempt.go: how a rollback replaces unfinished deployments.
//   - builds.go: builds without a deployment, and staging their artifacts.
//   - goals.go: what machines are to run, and the releases that they may return to. baseline.go: the release for machines that have missed it.
//   - waves.go: the size of a wave, its approvals, and what metrics say of it.
//   - trial.go, releasestate.go: whether a release is on trial, proven or rejected. watch.go, watch_level9.go: which one is watched.
//     fallback.go: automatic rollbacks. postpone.go: the deployments that wait for one. unhealthy.go: the event of a failing release.
//   - rules.go: who may do what, which apps are private, and sessions that were ended.
//   - secrets.go, secretcopies.go: sealed values, and those of other regions.
//   - roster.go, machines.go, cells.go, jointokens.go: who the region's machines are, and in
//     which cell. enrolment.go: hosts that join, and machines that are ephemeral, removed or missing from a snapshot.
//   - mirror.go: copies of what is homed in other regions. takeover.go, fence.go, votes.go: how a
//     home moves, for the new one, the others and those who vote; takeover_model_test.go tries
//     all that can happen. move.go: one app gets another home, or a region is removed.
//   - skip.go: which regions take part in a deployment. missedhooks.go: the hooks that a skipped region runs on return.
//   - inventory.go, repair.go: finding and repairing differences between regions.
//     reconcile.go: which app keeps a name that has two homes, and what a home keeps of the records that it overwrites.
//   - claims.go: the apps that artifacts and other records belong to.
//   - audit.go: the audit trail. auditentry.go: what a command leaves in it. auditblock.go: its chains, and their retention.
//   - history.go, keys.go: the archive of ended deployments and their idempotency keys.
//   - quotas.go, discards.go: what is kept of an app, and what was deleted.
//   - restore.go: the state with which a restored region goes on. restoremerge.go: what it keeps
//     of the present. restorechanges.go: the list of its effects, and what it takes from machines. refound.go: a restore onto new servers.
//
// What a command does to the state reads as a story in testdata/*.txt.
package raftfsm
