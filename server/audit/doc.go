// Package audit is the audit trail outside the state machine, which writes its entries (raftfsm/audit.go). It starts no goroutine.
//
//   - chain.go: entries become signed blocks. read.go: blocks become an export, or a list.
//   - verify.go: what an auditor runs.
//   - queue.go: refusals on their way to the log.
//   - stream.go, file.go: the trail goes to syslog, a webhook or files.
package audit
