// Package blame decides which machines count against a release, and what their evidence means. It does no I/O and reads no clock.
// Rollouts, watches and rollback advice all use it. TestManual has the table of DESIGN.md.
//
// On a machine:
//
//   - diagnosis.go: whether the machine or the release is at fault when a switch fails.
//   - history.go: a machine counts only for the release that it runs, after the time that it may take to start, and unless it is broken.
//
// On the leader:
//
//   - exclusion.go: which broken machines a deployment leaves behind, and when there are too many.
//   - evidence.go: the sum of the machines that count, against max_failed. compare.go: against the previous release, if that is "auto".
package blame
