// Package backups tests that a backup which Starling calls healthy can be restored. It has only tests: run `make backups`.
//
// Each seed runs quick-start hosts and MinIO in its own network and PID namespaces. It mixes changes and faults, repairs
// the faults, waits for a healthy backup, and continues. Then it destroys every host and restores by the manual.
//
// A claim is a healthy status or a successful check-backup, with the time that it states. Everything acknowledged before
// that time must run again with its files and secrets, and roll back. Claims outlast outages, revoked credentials and
// restarts. Only an unsaved key or an outside deletion cancels them, and a status covers no deletion after its checked_at.
// With or without a claim, check-backup must predict whether the restore succeeds without a warning of missing files.
package backups
