// Package view turns the API's values into the text that commands print. It does no I/O and reads no clock.
//
// Scripts may match the text of a release, so that text stays in pipes. A terminal may get other words, which are built from the
// same values and never by editing the released text. The transcripts in ../testdata/transcripts show both.
//
//   - style.go: what a command knows of its output, and colours. table.go, text.go: tables, numbers and names.
//   - story.go, frame.go, log.go: the lines, progress bars and log of a deployment that a command follows.
//   - result.go, verdicts.go, rollback.go, releasestate.go, hooks.go, timeline.go, addresses.go: how a deployment stands or has ended.
//   - appstatus.go, census.go, problems.go, objectstore.go: the parts of status.
//     overview.go: its summary for a terminal.
//   - why.go, why_verdict.go, account.go: why. plan.go, history.go: the commands of those names.
package view
