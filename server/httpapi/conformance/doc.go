// Package conformance validates real servers against their own /openapi.json. It has only tests, which are separate
// because the validator, kin-openapi, slows the start of a test binary.
//
//   - check_test.go: the checks on every request and response.
//   - tour_test.go: calls of all operations. A new one is added there.
//   - world_test.go: the servers.
package conformance
