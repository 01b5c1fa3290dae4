// Package blame decides whether the problems of machines count against a release. It does no I/O and reads no clock.
//
// A machine counts only for the release that it runs, after the time that it may take to start (history.go). The leader
// compares the machines that count with max_failed (evidence.go) or, if that is "auto", with the previous release (compare.go).
// Rollouts, watches and rollback advice all use this rule.
package blame
