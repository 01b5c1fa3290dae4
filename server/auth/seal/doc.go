// Package seal encrypts the secrets that servers store in the replicated state, so that logs, snapshots and
// backups do not reveal them (seal.go). It also generates and rotates the secrets of webhooks and sinks (secret.go).
package seal
