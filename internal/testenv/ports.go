package testenv

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
)

// The blocks lie above Linux's ephemeral ports, the ports of package devcluster and the default range for apps.
const (
	// BlockPorts is the number of ports in a block.
	BlockPorts = 20
	firstPort  = 61000
	blocks     = (1<<16 - firstPort) / BlockPorts
)

var nextBlock atomic.Int64

// FreePort returns a port that no other test on this host gets until this one ends.
func FreePort(t testing.TB) int {
	t.Helper()
	return PortBlock(t)
}

// PortBlock reserves BlockPorts consecutive ports until the test ends, and returns the first.
func PortBlock(t testing.TB) int {
	t.Helper()
	for range blocks {
		first := firstPort + BlockPorts*((os.Getpid()+int(nextBlock.Add(1)))%blocks)
		// An abstract socket is a lock with the same scope as a port, and it needs no file permissions.
		lock, err := net.Listen("unix", fmt.Sprint("@starling-test-ports-", first))
		if errors.Is(err, syscall.EADDRINUSE) {
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := lock.Close(); err != nil {
				t.Error(err)
			}
		})
		if !hasListener(t, first) {
			return first
		}
	}
	t.Fatal("no free block of ports")
	return 0
}

// hasListener finds processes that a killed test has left in a block. It connects instead of listening,
// because a child that is forked meanwhile would keep a listener open until its exec.
func hasListener(t testing.TB, first int) bool {
	t.Helper()
	for port := first; port < first+BlockPorts; port++ {
		if conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port)); err == nil {
			if err := conn.Close(); err != nil {
				t.Error(err)
			}
			return true
		}
	}
	return false
}
