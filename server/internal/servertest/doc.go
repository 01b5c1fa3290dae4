// Package servertest has the fixtures that the tests of the server's packages share.
//
//   - Bench: one server with a single-node log and a manual clock. The test runs each round of the decide loop.
//   - World: regions of running servers on real Raft, with simulated workers, caches and machines.
//   - FarWorld: three regions in virtual time, whose links have latency and can be cut.
package servertest
