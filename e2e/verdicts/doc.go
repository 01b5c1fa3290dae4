// Package verdicts tests whether traffic analysis keeps good releases and reverts bad ones, with real servers on two
// machines behind HAProxy. It uses only the command line, so it can measure any build of starling.
//
// It has only tests, which `make verdicts` runs. docs/contributing/verdicts.md has the method.
//
//   - matrix_test.go: the flags, the scenarios and their right verdicts. releases_test.go: what each release does.
//   - scenario_test.go: one scenario's steps. traffic_test.go: HAProxy and the visitors. report_test.go: the table and the limits.
//   - testdata: the Node and gunicorn apps. The gRPC app is in e2e/switching/testdata/programs.
package verdicts
