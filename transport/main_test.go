package transport

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"go.uber.org/goleak"

	"github.com/starlingdeploy/starling/bench/rig/lab"
)

// helper names what this binary does instead of its tests: a lab is of a process of its own.
const helper = "STARLING_TRANSPORT_TEST"

func TestMain(m *testing.M) {
	if os.Getenv(helper) == "" {
		goleak.VerifyTestMain(m)
		return
	}
	if err := errors.Join(lab.Isolate(), shrinkingPath()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}
