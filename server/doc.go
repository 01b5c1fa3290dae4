// Package server is one server of a region: the routes of the internal protocol (package rpc),
// what the HTTP API needs (httpapi.Backend), and the loops of a leader, which carry out what
// package control decides.
//
// Subpackages hold the parts that have their own types. None imports this package: each declares
// what it needs in its Config, and parts.go wires them. partroutes.go has their internal routes.
//
//   - seal: encrypting stored secrets. route: finding leaders and reaching them.
//   - artifacts: manifests, chunks and provenance. sinks: notifications.
//   - trail: the audit trail. appio: apps' output, one-off commands and endpoints.
//
// The files:
//
//   - server.go, config.go: New and Run. leader.go: a term as leader. routes.go, handler.go: serving internal routes.
//   - confirm.go: reads that miss nothing.
//   - apps.go, actions.go, plan.go, record.go, why.go: deployments, for people. removal.go: targets
//     that would leave an app on no machine. lastknown.go: what is said without a quorum.
//     webhooks.go, pushes.go: for other programs.
//   - judge.go: asking Prometheus about waves. judged.go: what apply, plan and resume do about metrics.
//   - leases.go, hooks.go, logkeep.go: workers.
//   - environments.go: families of apps. promotion.go: a release from one of them to the next.
//   - appstatus.go: how all apps stand. looks.go, subjects.go: what workers find in repositories.
//   - enrol.go, register.go, receipt.go: machines that come. feed.go, goals.go: what they are told, signed once
//     for all. secretserve.go: secrets, which they ask for. drill.go, nodeask.go: asking their cells.
//   - federation.go, takeover.go: other regions.
//   - scope.go: which regions are asked about an app.
//   - reseal.go: changing the seal key. history.go: the archive. certificates.go: who holds which, and what expires.
//   - warnings.go, troubles.go: what an operator should see to. metrics.go, linkmetrics.go, outcomes.go: what Prometheus is told.
//   - quotas.go: deleting. moveout.go, movein.go: an app changes its home. reset.go: a token by the disk.
//
// Long-lived goroutines, which Run waits for. On every server: feedGoals signs what machines are
// told, watchRevoked says whom to refuse, Trail.Run keeps the audit trail, and lead
// runs this server's terms. In a term:
//
//   - decideLoop proposes what is decided, grantLoop leases, up to 4 entries at once;
//   - judge asks Prometheus, with one more for each look;
//   - watchMembers follows gossip, and pulse notices when the process stood still;
//   - federate pulls from, measures and reports to each other region, succeed campaigns for lost ones;
//   - keepHistory archives, keepLogs stores what lost workers had printed;
//   - keepQuotas deletes what exceeds them, Artifacts.Sweep frees the caches, welcome takes apps that move here;
//   - sinks.Term.Run notifies each sink.
package server
