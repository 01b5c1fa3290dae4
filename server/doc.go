// Package server is one server of a region: the routes of the internal protocol (package rpc),
// what the HTTP API needs (httpapi.Backend), the way to whoever leads, and the loops of a
// leader, which carry out what package control decides.
//
// The parts:
//
//   - server.go, config.go: New and Run. leader.go: a term as leader. routes.go: who may call what.
//   - findleader.go: who leads a region. hop.go: how requests get there; package forward repeats them. confirm.go: reads that
//     miss nothing.
//   - apps.go, actions.go, plan.go, record.go, why.go: deployments, for people. removal.go: targets
//     that would leave an app on no machine. lastknown.go: what is said without a quorum.
//     webhooks.go, pushes.go, notify.go, sinks.go: for other programs.
//   - judge.go: asking Prometheus about waves. judged.go: what apply, plan and resume do about metrics.
//   - leases.go, hooks.go, logkeep.go: workers. attestations.go: the provenance of what they build.
//   - environments.go: families of apps. promotion.go: a release from one of them to the next.
//   - appstatus.go: how all apps stand. looks.go, subjects.go: what workers find in repositories.
//   - enrol.go, register.go, receipt.go: machines that come. feed.go, goals.go: what they are told, signed once
//     for all. secretserve.go: secrets, which they ask for. drill.go, nodeask.go: asking their cells.
//   - federation.go, neighbour.go, takeover.go: other regions.
//   - scope.go: which regions are asked about an app. remoteblobs.go: files of apps that exclude this region.
//   - seal.go, reseal.go: what only servers may read. history.go: the archive. certificates.go: who holds which, and what expires.
//   - audit.go, auditstreams.go: the audit trail; keepAudit, on every server, owns a goroutine for each of its jobs.
//   - warnings.go, troubles.go: what an operator should see to. metrics.go, linkmetrics.go, outcomes.go: what Prometheus is told.
//   - quotas.go, sweep.go: deleting. moveout.go, movein.go: an app changes its home. reset.go: a token by the disk.
//   - output.go, appmachines.go, run.go: what apps print, and commands beside them.
//
// Long-lived goroutines, which Run waits for. On every server: feedGoals signs what machines are
// told, watchRevoked says whom to refuse, and lead runs this server's terms. In a term:
//
//   - decideLoop proposes what is decided, grantLoop leases, up to 4 entries at once;
//   - judge asks Prometheus, with one more for each look;
//   - watchMembers follows gossip, and pulse notices when the process stood still;
//   - federate pulls from, measures and reports to each other region, succeed campaigns for lost ones;
//   - keepHistory archives, keepLogs stores what lost workers had printed;
//   - keepQuotas deletes what exceeds them, sweep frees the caches, welcome takes apps that move here;
//   - notify tells each sink.
//
// A reader of apps' output has one for each machine that it follows; they end with it.
package server
