// Package cell is a machine's part in its cell: 1,000 to 1,500 machines that gossip in one
// pool. A few members, elected by hash from what each of them sees in the gossip, are the
// cell's relays and hold its connections to the servers; the first of them speaks for it.
//
// News come down: a relay is told the region's goals, signed by a server, and announces
// their index in the pool; members pass them down a tree, or fetch them from a relay. Reports go
// up: each member tells the speaker, which counts (Tally) and tells the leader. The leader puts
// the cells together and counts nobody twice (Merge).
//
// Brain decides all that, without a clock, randomness or I/O of its own. Member is the shell
// around one; a benchmark steps thousands.
//
// The parts:
//
//   - brain.go, step.go: Step, its events and effects.
//   - view.go: the election of relays and speaker.
//   - hear.go: news through other members. upstream.go: a relay's way to the servers.
//   - offer.go: news ahead of the gossip. fetch.go: requests for changes of goals.
//   - own.go: what a member reports. speaker.go: how the speaker sums that up. changes.go: what the leader lacks.
//   - pull.go: the speaker asks for reports that are overdue. push.go: a server calls a silent cell.
//   - tally.go, members.go, leavers.go, waves.go, recount.go, merge.go: counting, in a cell and at the leader.
//   - faults.go: members that are alive but broken. turns.go: forwarding requests under max_unavailable.
//   - feed.go: what servers sign. secrets.go: how secrets travel. serving.go: who serves an app.
//   - member.go, serve.go, dial.go: the shell. member_test.go shows what may go wrong.
//   - limits.go: intervals and bounds.
//
// Member.Run owns the brain. Calls are goroutines of their own: of each kind, to servers, to members
// and to the speaker, one at a time, maxOffers offers, and maxPulls pulls in each pullEvery.
package cell
