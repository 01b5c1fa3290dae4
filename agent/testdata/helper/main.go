// Command helper is the app, hook, keeper and proxy in the agent's tests. The first argument chooses.
// Under the race detector the test binary itself takes several times as long to start.
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/starlingdeploy/starling/agent"
	"github.com/starlingdeploy/starling/agent/internal/testapp"
)

func main() {
	testapp.Main()
	if len(os.Args) < 2 || os.Args[1] != "helper-keeper" {
		fmt.Fprintf(os.Stderr, "unknown command %q\n", os.Args[1:])
		os.Exit(2)
	}
	if err := agent.KeepRelease(context.Background(), os.Args[2:], os.Stdin); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
