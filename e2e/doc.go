// Package e2e tests whole clusters through the command line and the HTTP API. It has only tests.
//
// A cluster runs either inside the test process (inProcess) or as separate processes (asProcesses), always on real
// sockets. The test binary doubles as the starling program, so -race also instruments those processes.
// Each test has its own cluster and its own environment variables (commands_test.go), so tests run in parallel.
package e2e
