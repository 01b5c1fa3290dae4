package proc

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
)

func TestMain(m *testing.M) {
	testapp.Main()
	goleak.VerifyTestMain(m)
}
