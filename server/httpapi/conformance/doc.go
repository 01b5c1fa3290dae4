// Package conformance holds real servers to their own /openapi.json. It has only tests, which stand apart because the
// validator, kin-openapi, makes each start of a test program slower.
//
//   - check_test.go: what every request and answer is checked for.
//   - tour_test.go: calls of all operations. A new one is added there.
//   - world_test.go: the servers.
package conformance
