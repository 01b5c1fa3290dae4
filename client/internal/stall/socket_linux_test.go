package stall

import (
	"net"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestAcknowledgedBytesCountAsProgress(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	before := socketBytes(conn)
	if _, err := conn.Write(make([]byte, 5000)); err != nil {
		t.Fatal(err)
	}
	testenv.Until(t, 10*time.Second, "the bytes are counted", func() bool { return socketBytes(conn) == before+5000 })
}
