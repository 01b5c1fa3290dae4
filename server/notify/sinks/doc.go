// Package sinks manages a region's notification sinks (sinks.go) and delivers deployment events to them, in order
// and at least once (notify.go). Package notify formats and posts the messages.
//
// Long-lived goroutines: Term.Run, which the leader calls, owns one for each sink.
package sinks
