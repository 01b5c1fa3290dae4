// Package view turns the API's values into the text that commands print. It does no I/O and reads no clock.
//
// Scripts may match the text of a release, so that text stays in pipes. A terminal may get other words, which are built from the
// same values and never by editing the released text. The transcripts in ../testdata/transcripts show both.
//
//   - style.go: what a command knows of its output, and colours. table.go, text.go, group.go: tables, numbers, names and their groups.
//   - story.go, frame.go, log.go: the lines, progress bars and log of a deployment that a command follows.
//   - result.go, counts.go, waits.go, verdicts.go, rollback.go, releasestate.go, hooks.go, timeline.go, addresses.go: a
//     deployment's state or result.
//   - appstatus.go, census.go, problems.go, undeployed.go, writtenfiles.go, objectstore.go: the parts of status.
//     overview.go: its summary for a terminal. sections.go: fitting that on one screen.
//   - why*.go, account.go, links.go: why. app.go, plan.go, history*.go, builds.go, jobs.go: the commands of those names.
package view
