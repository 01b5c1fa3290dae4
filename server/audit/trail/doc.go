// Package trail keeps a server's part of the audit trail. It attributes commands to their callers, records refused
// requests, signs the chain and copies those of other regions (audit.go), and sends entries to streams
// (auditstreams.go). Package audit defines the formats.
//
// Long-lived goroutines: Run, on every server, owns one for each job.
package trail
