// Package appstate decides what a machine does for one app. It does no I/O, reads no clock and starts no goroutine.
//
// The caller passes each [Event] to [State.Step], and performs the returned effects in order. Package agent does that with
// real disks and processes, and the simulators on virtual time. DESIGN.md has a diagram of the phases.
//
// Start with these files:
//
//   - target.go: which release the machine should run.
//   - interrupt.go: what may interrupt what.
//   - state.go, events.go, effects.go: the phases, inputs and outputs.
//
// The others:
//
//   - goals.go, placement.go: which goals are accepted; targets, drains and cordons.
//   - runs.go: what waits for scheduled jobs.
//   - stagedbuild.go: an artifact that is kept for a later deployment.
//   - switching.go, outcome.go, adoption.go: how operations start and end, and when a running release is kept.
//   - staging.go, retention.go: provenance, downloads and image checks; removal of releases and of deleted apps.
//   - assets.go: the releases whose public files the machine serves, and fetching those that it lacks.
//   - lineage.go: deletions that the machine has missed.
//   - record.go, saving.go: what survives a restart, and when it is written.
//   - status.go, faults.go, suspension.go: reports; failures that are due to the machine; internal errors.
package appstate
