// Package audit signs, exports, streams and verifies the audit trail. The state machine creates the entries
// (raftfsm/audit.go). The package starts no goroutine.
//
//   - chain.go: builds signed blocks from entries. read.go: exports and lists them.
//   - verify.go: offline verification.
//   - queue.go: buffers entries, such as refused requests, until they are committed.
//   - stream.go, file.go: streams to syslog, a webhook or files.
package audit
