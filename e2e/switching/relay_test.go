package switching

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"
)

const oneWayDelay = 20 * time.Millisecond

// startRelay returns an address that forwards to target, with data and closes delayed in both directions.
// It passes a failure on by closing the client's connection, so the client is the one that reports it.
func startRelay(t *testing.T, target string) string {
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	t.Cleanup(func() { ln.Close(); all.Wait() })
	all.Go(func() {
		for {
			client, err := ln.Accept()
			if err != nil {
				if t.Context().Err() == nil {
					t.Errorf("relay: %v", err)
				}
				return
			}
			all.Go(func() { relay(t.Context(), client, target) })
		}
	})
	return ln.Addr().String()
}

func relay(ctx context.Context, client net.Conn, target string) {
	defer client.Close()
	requests := delayed(client)
	time.Sleep(oneWayDelay)
	server, err := new(net.Dialer).DialContext(ctx, "tcp", target)
	if err != nil {
		time.Sleep(oneWayDelay)
		return
	}
	defer server.Close()
	defer context.AfterFunc(ctx, func() { client.Close(); server.Close() })()
	var back sync.WaitGroup
	back.Go(func() { deliver(delayed(server), client) })
	deliver(requests, server)
	back.Wait()
}

// segment is data in transit. One without data is the end of the stream.
type segment struct {
	data []byte
	due  time.Time
}

func delayed(from net.Conn) <-chan segment {
	segments := make(chan segment, 64)
	go func() {
		defer close(segments)
		for {
			data := make([]byte, 2048)
			n, err := from.Read(data)
			segments <- segment{data[:n], time.Now().Add(oneWayDelay)}
			if err != nil {
				return
			}
		}
	}()
	return segments
}

// deliver writes each segment when it is due, and then closes the connection for writing.
func deliver(segments <-chan segment, to net.Conn) {
	for s := range segments {
		time.Sleep(time.Until(s.due))
		if len(s.data) > 0 {
			_, _ = to.Write(s.data) // if it fails, so does the read of the other direction
		}
	}
	_ = to.(*net.TCPConn).CloseWrite() // fails only if the connection is gone
}
