// Package bounds validates and truncates what cells and other regions report, so that no sender can make a leader's memory grow.
//
//   - report.go: reports on a goal. directory.go: what a region says about itself. regions.go: the size of a cluster.
package bounds
