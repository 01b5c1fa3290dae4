package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// pacedInterval is the time between requests while CPU time is measured.
const pacedInterval = time.Millisecond

// ProxyCPU is a proxy's own CPU time at 1,000 requests a second, with kept and with new connections.
type ProxyCPU struct {
	Kept RequestCPU `json:"kept"`
	New  RequestCPU `json:"new"`
}

// RequestCPU has medians over the rounds.
type RequestCPU struct {
	US   float64 `json:"us"`    // user and system time of all threads per request, in microseconds
	PerS float64 `json:"per_s"` // the achieved request rate, which is lower on a busy machine
}

// cpuSeries is the rounds of one proxy with one kind of connection.
type cpuSeries struct {
	at       string
	pid      int
	fresh    bool // a new connection for each request
	result   *RequestCPU
	us, perS []float64
}

// measureCPU measures the running proxies in alternating rounds. They must include HAProxy.
func (s *serving) measureCPU(ctx context.Context, res *ServeResult, rivals []rivalProxy) error {
	var all []cpuSeries
	add := func(at string, pid int) *ProxyCPU {
		cpu := new(ProxyCPU)
		all = append(all, cpuSeries{at: at, pid: pid, result: &cpu.Kept}, cpuSeries{at: at, pid: pid, fresh: true, result: &cpu.New})
		return cpu
	}
	res.CPU = map[string]*ProxyCPU{}
	for _, r := range rivals {
		res.CPU[r.name] = add(r.server.at, r.server.cmd.Process.Pid)
	}
	if s.proxied() {
		pid, err := proxyPID(s.agent.PID())
		if err != nil {
			return err
		}
		res.CPU[ownProxy] = add(s.appAt, pid)
	}
	for round := range s.Rounds {
		s.Tell.Tell("measuring CPU time", float64(round), float64(s.Rounds), "rounds")
		for i := range all {
			series := &all[(i+round)%len(all)] // rotate which series goes first
			if err := s.cpuRound(ctx, series); err != nil {
				return fmt.Errorf("measure the CPU time of the proxy at %s: %w", series.at, err)
			}
		}
	}
	for _, series := range all {
		*series.result = RequestCPU{US: median(series.us), PerS: median(series.perS)}
	}
	if own, rival := res.CPU[ownProxy], res.CPU[haproxy]; own != nil {
		res.HAProxyCPUKeptRatio, res.HAProxyCPUNewRatio = own.Kept.US/rival.Kept.US, own.New.US/rival.New.US
	}
	return nil
}

// cpuRound adds one round to series. A failed request is an error.
func (s *serving) cpuRound(ctx context.Context, series *cpuSeries) error {
	clients := make([]*loadClient, s.Clients)
	for i := range clients {
		clients[i] = &loadClient{at: series.at, request: requestText(s.method(), series.at), fresh: series.fresh}
		defer clients[i].close()
		if err := clients[i].ask(); err != nil { // kept connections are opened before the measurement
			return err
		}
	}
	before, err := processCPU(series.pid)
	if err != nil {
		return err
	}
	began := time.Now()
	requests, err := askPaced(ctx, clients, s.Round)
	if err != nil {
		return err
	}
	after, err := processCPU(series.pid)
	if err != nil {
		return err
	}
	series.us = append(series.us, float64((after-before).Microseconds())/float64(requests))
	series.perS = append(series.perS, float64(requests)/time.Since(began).Seconds())
	return nil
}

// askPaced gives a request to the next free client at each pacedInterval, and returns their number, which is at least 1.
// It skips intervals that it has missed, because requests in a burst cost a proxy less.
func askPaced(ctx context.Context, clients []*loadClient, duration time.Duration) (requests int, err error) {
	group, ctx := errgroup.WithContext(ctx)
	due := make(chan struct{})
	for _, c := range clients {
		group.Go(func() error {
			for range due {
				if err := c.ask(); err != nil {
					return err
				}
			}
			return nil
		})
	}
	group.Go(func() error {
		defer close(due)
		for began := time.Now(); requests == 0 || time.Since(began) < duration; requests++ {
			select {
			case due <- struct{}{}:
			case <-ctx.Done():
				return ctx.Err()
			}
			if err := sleepPrecisely(pacedInterval - time.Since(began)%pacedInterval); err != nil {
				return err
			}
		}
		return nil
	})
	err = group.Wait()
	return requests, err
}

// sleepPrecisely avoids Go's timers, which can be a millisecond late.
func sleepPrecisely(d time.Duration) error {
	left := unix.NsecToTimespec(d.Nanoseconds())
	for {
		if err := unix.Nanosleep(&left, &left); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// processCPU reads a process's CPU clock, which covers all its threads. /proc/PID/stat has a resolution of only 10 ms.
func processCPU(pid int) (time.Duration, error) {
	const schedulerTime = 2
	clock := ^int32(pid)<<3 | schedulerTime // the ID that clock_getcpuclockid(3) returns
	var t unix.Timespec
	if err := unix.ClockGettime(clock, &t); err != nil {
		return 0, fmt.Errorf("read the CPU clock of process %d: %w", pid, err)
	}
	return time.Duration(t.Nano()), nil
}
