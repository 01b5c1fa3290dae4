// Package turns enforces strategy.max_unavailable. A machine takes a turn before it stops an app for a switch, and returns
// it when the app serves again. DESIGN.md explains the protocol.
//
//   - book.go: the semaphores in the memory of a region's leader. It does no I/O and reads no clock.
//   - turn.go: a machine's side. Its caller owns the goroutine of Turn.Run.
package turns

import "time"

const (
	renewEvery = 2 * time.Second
	// Handover is how long a new leader listens for the turns that its predecessor has granted.
	Handover = 15 * time.Second
	// forgetAfter is the silence after which a machine counts as dead, and no longer as stopped by Starling.
	forgetAfter = time.Minute
	// idleAfter is the time without requests after which an app's semaphore is dropped.
	idleAfter = 10 * time.Minute

	minRequestsPerSecond = 5 // of all waiting machines of an app together
	minRetry             = 200 * time.Millisecond
	maxRetry             = 10 * time.Second
	maxReturnAttempts    = 10
)
