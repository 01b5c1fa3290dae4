package proc

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/sockets"
)

func TestPortSharingNeedsRootAndPidfdGetfd(t *testing.T) {
	if canSharePorts(func(int, int) (int, error) { return -1, unix.ENOSYS }) {
		t.Error("a kernel before 5.6 counts as able to share ports")
	}
	if got, root := canSharePorts(sockets.Duplicate), os.Geteuid() == 0; got != root {
		t.Errorf("got %t as user %d", got, os.Geteuid())
	}
}
