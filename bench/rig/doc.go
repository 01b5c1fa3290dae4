// Package rig holds what scenarios share: a cluster of real processes (cluster.go) and its faults (fault.go), releases (git.go,
// push.go, deploy.go), hosts with shaped links (stand.go), other programs (crew.go), and summaries of measurements.
// Its subfolders emulate networks, faults and clocks.
package rig
