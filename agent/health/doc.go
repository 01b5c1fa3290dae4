// Package health runs the health checks of a release, and makes sure that the release itself answered them.
//
//   - health.go: HTTP, TCP and exec checks, and how long they must pass.
//   - pending.go: which error of a starting release is shown, and how often.
//   - portowner.go: who listens at the checked address, when the release should be alone there.
//   - proof.go: who accepted the check's connection, when the address is shared during a switch.
package health
