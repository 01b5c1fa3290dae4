package lab

import (
	"math/bits"
	"math/rand/v2"
	"time"
)

// resolution is the emulator's time step under load. Packets that are due within one step stay in one frame.
const resolution = time.Millisecond

// Link describes one direction of a path between two hosts.
type Link struct {
	Delay time.Duration // one way
	Loss  float64       // probability for each packet, 0 to 1
	Mbit  float64       // counts IP packets with their headers; must be positive
}

// PathCounters counts the traffic in one direction of a path.
type PathCounters struct {
	Packets    int64 // offered, except during a cut
	Lost       int64 // packets dropped at random
	Overflowed int64 // packets dropped by a full queue
	Bytes      int64 // delivered, with headers
}

// bottleneck is a transmitter behind a drop-tail queue.
type bottleneck struct {
	mbit  float64       // 0: unlimited
	queue time.Duration // the longest that a packet may wait
	idle  time.Duration // when the queue will be empty
}

// transmit queues a packet and returns its departure time, or false if the queue is full.
func (b *bottleneck) transmit(at time.Duration, bytes int) (time.Duration, bool) {
	if b.mbit == 0 {
		return at, true
	}
	if b.idle-at > b.queue {
		return 0, false
	}
	b.idle = max(b.idle, at) + time.Duration(float64(bytes)*8e3/b.mbit)
	return b.idle, true
}

// path decides when each packet arrives, if at all. It does no I/O and reads no clock.
// Its rate, delay and queue bound what it holds.
type path struct {
	link     Link
	uplink   *bottleneck // shared by all paths from one host
	own      bottleneck
	random   *rand.Rand
	cut      bool
	counters PathCounters
	inFlight []delayed    // in order of arrival
	spare    [18][][]byte // by log2 of capacity; reuse keeps garbage collection from adding jitter
}

type delayed struct {
	due       time.Duration
	raw       []byte
	wireBytes int
}

// send decides on each packet of a frame, and queues every run of surviving packets as one frame.
func (p *path) send(now time.Duration, f *frame) {
	if p.cut {
		return
	}
	var first, last time.Duration // arrivals in the current run
	start := 0
	for i := range f.packets {
		due, ok := p.admit(now, f.wireBytes(i, i+1))
		if !ok {
			p.enqueue(f, start, i, last)
			start = i + 1
			continue
		}
		if i == start || due-first > resolution {
			p.enqueue(f, start, i, last)
			start, first = i, due
		}
		last = due
	}
	p.enqueue(f, start, f.packets, last)
}

func (p *path) admit(now time.Duration, bytes int) (due time.Duration, ok bool) {
	p.counters.Packets++
	if p.random.Float64() < p.link.Loss {
		p.counters.Lost++
		return 0, false
	}
	if due, ok = p.uplink.transmit(now, bytes); ok {
		due, ok = p.own.transmit(due, bytes)
	}
	if !ok {
		p.counters.Overflowed++
	}
	return due + p.link.Delay, ok
}

func (p *path) enqueue(f *frame, from, to int, due time.Duration) {
	if from == to {
		return
	}
	var buf []byte
	class := bits.Len(uint(f.payload + len(f.data(from, to)) - 1))
	if n := len(p.spare[class]); n > 0 {
		buf, p.spare[class] = p.spare[class][n-1], p.spare[class][:n-1]
	} else {
		buf = make([]byte, 1<<class)
	}
	p.inFlight = append(p.inFlight, delayed{due, f.slice(buf, from, to), f.wireBytes(from, to)})
}

// receive returns the next frame that is due, or nil. It is valid until the next send.
func (p *path) receive(now time.Duration) []byte {
	if len(p.inFlight) == 0 || p.inFlight[0].due > now {
		return nil
	}
	d := p.inFlight[0]
	p.inFlight = p.inFlight[1:]
	p.counters.Bytes += int64(d.wireBytes)
	class := bits.Len(uint(cap(d.raw) - 1))
	p.spare[class] = append(p.spare[class], d.raw)
	return d.raw
}
