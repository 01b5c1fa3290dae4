package agent

import (
	"context"
	"fmt"
	"os"
	"testing"

	"go.uber.org/goleak"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
)

// The test binary is also the program of the releases under test, and an agent of
// its own for tests that kill it. The first argument chooses.
func TestMain(m *testing.M) {
	testapp.Main()
	if len(os.Args) > 1 {
		switch os.Args[1] {
		case "helper-agent":
			helperAgent()
		case "helper-keeper":
			if err := KeepRelease(context.Background(), os.Args[2:], os.Stdin); err != nil {
				fmt.Fprintln(os.Stderr, err)
				os.Exit(1)
			}
			os.Exit(0)
		}
	}
	goleak.VerifyTestMain(m)
}
