package agent

import (
	"context"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/sockets"
	"github.com/starlingdeploy/starling/retry"
)

// Clients that keep their connections send requests to a release for as long as it is there, and many programs die in the middle of one
// when they are asked to end. So their connections are ended before, each while it rests between two requests: then the client
// hears of it in time, and takes a new one. One that never rests is left to the program, which may know how to take leave.

const (
	hangUpPause  = 5 * time.Millisecond
	restsAfter   = 4                    // milliseconds since the last answer; the kernel's clock is no finer
	restsSurely  = 1000                 // likewise, where that clock does not tell whether question or answer came last
	answerWithin = 2 * time.Millisecond // that a look at one connection waits for an answer
	restlessFor  = 20                   // looks in a row after which it is believed that none will rest
	maxHungUp    = 10_000               // connections of one look
)

// rest is what a connection does.
type rest int

const (
	gone     rest = iota
	resting       // the program has answered, and nobody asks
	restless      // it answers, and is asked again at once
	working       // a request is under way
)

// retire lets a release that gets no new connections end what it has under way, before it is stopped. Connections that are left after
// within are ended as they come to rest, for which they have as long as the release has to stop; but not longer than within if others wait.
func retireOf(p *proc.Process, ctx context.Context, ports []uint16, d *starling.DeploySpec, within time.Duration, othersWait bool) {
	drainOf(p, ctx, ports, within)
	_, grace := proc.StopOf(d)
	if othersWait {
		grace = min(grace, within)
	}
	ctx, cancel := context.WithTimeout(ctx, grace)
	defer cancel()
	pause := hangUpPause
	for looks := 0; looks < restlessFor && retry.Sleep(ctx, pause) == nil; looks++ {
		pause = hangUpPause
		switch most, err := hangUpOf(p, ports); {
		case err != nil || most == gone:
			return
		case most == working:
			looks, pause = 0, drainPause
		}
	}
}

// hangUp ends the connections to some ports that rest, and returns what the busiest of all does.
func hangUpOf(p *proc.Process, ports []uint16) (most rest, err error) {
	const established = 1 << 1
	standing := map[uint64]bool{}
	for _, port := range ports {
		all, err := sockets.Query(established, port, 0)
		if err != nil {
			return 0, err
		}
		for _, s := range all[:min(len(all), maxHungUp)] {
			standing[s.Inode] = true
		}
	}
	for _, pid := range p.Pids() {
		_, _ = sockets.Each(pid, func(path string, inode uint64) bool { // of one that has ended there are none
			if !standing[inode] {
				return false
			}
			delete(standing, inode)                                         // its children may have it, too
			n, _ := strconv.Atoi(path[strings.LastIndexByte(path, '/')+1:]) // the kernel's number
			fd, err := sockets.Duplicate(pid, n)
			if err != nil {
				return false // closed meanwhile
			}
			now := restOf(fd)
			if now == resting {
				_ = unix.Shutdown(fd, unix.SHUT_RD) // what came until now is still read
			}
			_ = unix.Close(fd)
			most = max(most, now)
			return false
		})
	}
	return most, nil
}

// restOf tells what a connection does, as far as a stranger can: who sent last.
func restOf(fd int) rest {
	var before *unix.TCPInfo
	for end := time.Now().Add(answerWithin); ; {
		now, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		switch {
		case err != nil || now.Bytes_received == 0:
			return resting
		case now.Bytes_sent == 0 || now.Last_data_sent == now.Last_data_recv && now.Last_data_sent >= restsAfter && now.Last_data_sent < restsSurely:
			return working
		case now.Last_data_sent <= now.Last_data_recv && now.Last_data_sent >= restsAfter:
			return resting
		case now.Last_data_sent < now.Last_data_recv || before != nil && now.Bytes_sent > before.Bytes_sent:
			return restless
		case now.Last_data_sent > now.Last_data_recv || time.Now().After(end):
			return working
		}
		before = now
	}
}
