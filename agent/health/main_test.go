package health

import (
	"os"
	"testing"

	"go.uber.org/goleak"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
)

func TestMain(m *testing.M) {
	testapp.Main()
	if len(os.Args) > 1 && os.Args[1] == "helper-witness" {
		helperWitness(os.Args[2:])
	}
	goleak.VerifyTestMain(m)
}
