// Package native runs the programs of a release, each under a keeper, and switches between releases.
//
//   - driver.go: Start and Cleanup. adopt.go: after a restart of the agent, also in the middle of a switch.
//   - group.go: all processes of a release. member.go: one process and its ports. service.go: its supervision.
//     launch.go: starting it. clients.go: when it gets clients. failing.go: reporting one that never passes its check.
//     check.go: its health check. stop.go: draining and stopping it. causes.go: why it may have failed.
//   - replace.go: the steps of a switch with overlap. overlap.go: which processes may overlap. unchanged.go: which keep running.
//     conflicts.go: what a running process holds that a second copy could not share.
//     current.go: a new process that reaches the previous release's files. revert.go: a switch away from a failed release.
//   - proxies.go: the routes of switch = "proxy". readiness.go: which processes get clients.
//     proxywatch.go: restarting and replacing proxies. proxyhealth.go: their problems and errors. proxytraffic.go: their request counts.
//   - sharedport.go: two releases on one port. standby.go: where connections wait while no release listens.
//
// Long-lived goroutines: two for each process (its supervisor and its health checks), one for each proxy,
// and two for each connection that waited at a standby socket.
package native
