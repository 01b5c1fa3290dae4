// Package rights makes authorization decisions. It does no I/O and reads no clock.
//
//   - decide.go: whether a caller has the required permissions, and why.
//   - needs.go: the permissions that each operation on an app requires.
//   - pushers.go: who pushed the code of a deployment.
//   - privileges.go: the permission to choose which user an app's commands run as.
//
// Rules and tokens only grant permissions. Everything else is denied.
package rights
