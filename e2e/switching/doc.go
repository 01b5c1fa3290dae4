// Package switching tests release switching with real servers: each server, with each switch method, under an
// agent with and without root, through updates, a bad release, a rollback and kills of the agent.
//
// It has only tests, which `make test-switching` runs. docs/contributing/switching-results.md has the method and the results.
//
//   - matrix_test.go: the cases and their app files. machine_test.go: the region of one case.
//   - events_test.go: the events and what is asserted. report_test.go: the table.
//   - load_test.go: the clients' loop. protocols_test.go: their requests. relay_test.go: the delayed link.
//   - testdata/release: the deployed files. testdata/programs: the gRPC and WebSocket servers, in their own module.
package switching
