// Package cells holds what a region's cells report to the leader, and counts machines by those reports and the roster. It
// reads no clock and does no I/O. Package internal/cluster/cell is the side of the machines.
//
//   - board.go: the Board, and which reports count. report.go: their limits. roster.go: reports of an older roster, and suspected machines.
//   - count.go: how far machines are with a goal. appchanges.go: which counts are outdated. pools.go: the machines that a wave can take.
//   - presence.go: which machines are alive and serve. absence.go: those that are absent, and when ephemeral ones are removed.
//   - faults.go: broken machines. ailments.go: unhealthy apps and their requests.
//   - inventory.go, earliertargets.go: what machines run. holders.go: which may hold an artifact.
//   - machines.go: the machines that a selector matches. status.go: the state of each cell.
package cells
