// Package rig holds what scenarios share: starting a cluster (world.go), hosts with shaped links (stand.go), other programs (crew.go),
// pushing test content, and summaries of measurements. Its subfolders emulate networks, faults and clocks.
package rig
