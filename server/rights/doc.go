// Package rights decides who may do what. It does no I/O and reads no clock.
//
//	decide.go  whether a caller has what is needed, and why
//	needs.go   what a change of an app needs
//	reach.go   as whom it has commands run
//
// Rules and tokens only allow; what none allows is refused.
package rights
