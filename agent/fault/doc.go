// Package fault turns a panic into an error, so that a bug in the work for one app does not end the agent.
package fault
