package agent

import (
	"os"
	"testing"

	"go.uber.org/goleak"
)

// The test binary is also an agent of its own for tests that kill it.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "helper-agent" {
		helperAgent()
	}
	goleak.VerifyTestMain(m)
}
