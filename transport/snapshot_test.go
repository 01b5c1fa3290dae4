package transport

import (
	"bytes"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A snapshot may take longer than the timeout of other Raft calls.
func TestRaftSnapshotOutlastsTheCallTimeout(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		if took := sendSnapshot(t, 4<<20, 300*time.Millisecond, 2, 0.001); took < snapshotCallTimeout {
			t.Errorf("took %s: the link is too fast to test the timeout", took)
		}
	})
}

const snapshotCallTimeout = 10 * time.Second

// sendSnapshot returns how long InstallSnapshot takes over a simulated link.
func sendSnapshot(t *testing.T, size int64, rtt time.Duration, mbit, loss float64) time.Duration {
	t.Helper()
	var servers [2]*raft.NetworkTransport
	for i, e := range nodesApart(t, &wire{pace: mbit * 1e6 / 8, loss: loss}, rtt, starling.RoleServer, Config{}) {
		servers[i] = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: anyName{e.RaftLayer()}, Timeout: snapshotCallTimeout, Logger: hclog.NewNullLogger(),
		})
		closeAtEnd(t, servers[i])
	}
	var receiving sync.WaitGroup
	receiving.Go(func() {
		call := <-servers[1].Consumer()
		n, err := io.Copy(io.Discard, call.Reader)
		call.Respond(&raft.InstallSnapshotResponse{Success: n == size}, err)
	})
	start := time.Now()
	file := struct{ io.Reader }{bytes.NewReader(make([]byte, size))} // no WriteTo: Raft copies it in pieces
	var response raft.InstallSnapshotResponse
	err := servers[0].InstallSnapshot("n1", servers[1].LocalAddr(), &raft.InstallSnapshotRequest{Size: size}, &response, file)
	if err != nil || !response.Success {
		t.Fatalf("InstallSnapshot: %v, complete: %t", err, response.Success)
	}
	receiving.Wait()
	return time.Since(start)
}
