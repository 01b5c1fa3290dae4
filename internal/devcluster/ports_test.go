package devcluster

import (
	"net"
	"os"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// Worlds that start at the same moment do not both take the usual port, though neither listens yet.
func TestTheUsualPortIsForOneWorld(t *testing.T) {
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	port := testenv.FreePort(t)
	l, err := net.Listen("tcp", loopback(port))
	if err != nil {
		t.Fatal(err)
	}
	var first, second ports
	defer first.release()
	if first.takeThis(port) {
		t.Error("taken though somebody listens")
	}
	l.Close()
	if !first.takeThis(port) {
		t.Error("not taken though nobody has it")
	}
	if second.takeThis(port) {
		t.Error("taken twice")
	}
	first.release()
	if !second.takeThis(port) {
		t.Error("not given back")
	}
	second.release()
	if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
		t.Errorf("left behind for another user: %v, %v", left, err)
	}
}
