package lab

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

const testSegment = 1000

// offloaded makes a frame whose packet i is filled with the byte i. The last packet is half as long.
func offloaded(t *testing.T, kind byte, packets int) *frame {
	t.Helper()
	raw := make([]byte, vnetBytes+ipBytes+map[byte]int{gsoTCP: tcpBytes, gsoUDP: udpBytes}[kind])
	raw[vnetGSOType], raw[vnetBytes] = kind, 0x45
	binary.NativeEndian.PutUint16(raw[vnetGSOSize:], testSegment)
	for i := range packets {
		raw = append(raw, bytes.Repeat([]byte{byte(i)}, testSegment)...)
	}
	f, ok := parseFrame(raw[:len(raw)-testSegment/2])
	if !ok || f.packets != packets {
		t.Fatalf("parsed %d packets, want %d", f.packets, packets)
	}
	return &f
}

func testPath(link Link, uplink *bottleneck) *path {
	return &path{link: link, uplink: uplink, own: bottleneck{mbit: link.Mbit, queue: 50 * time.Millisecond}, random: rand.New(rand.NewPCG(1, 2))}
}

func TestPathDropsSinglePacketsOfAFrame(t *testing.T) {
	for _, kind := range []byte{gsoTCP, gsoUDP} {
		p, sent := testPath(Link{Loss: 0.02, Mbit: 100}, &bottleneck{}), offloaded(t, kind, 50)
		var arrived int64
		for round := range 400 {
			now := time.Duration(round) * time.Second
			p.send(now, sent)
			next := 0
			for raw := p.receive(now + time.Second); raw != nil; raw = p.receive(now + time.Second) {
				got, ok := parseFrame(raw)
				first, transport := int(raw[sent.payload]), raw[sent.transport:]
				switch be := binary.BigEndian; {
				case !ok || first < next || !bytes.Equal(raw[sent.payload:], sent.data(first, first+got.packets)):
					t.Fatalf("wrong payload or order at packet %d", first)
				case onesSum(0, raw[vnetBytes:sent.transport]) != 0xffff || int(be.Uint16(raw[vnetBytes+2:])) != len(raw)-vnetBytes:
					t.Fatal("wrong IP checksum or length")
				case kind == gsoTCP && int(be.Uint32(transport[4:])) != first*testSegment:
					t.Fatal("wrong TCP sequence number")
				case kind == gsoUDP && int(be.Uint16(transport[4:])) != len(transport):
					t.Fatal("wrong UDP length")
				}
				next = first + got.packets
				arrived += int64(got.packets)
			}
		}
		if c := p.counters; arrived+c.Lost != 20_000 || c.Lost < 340 || c.Lost > 460 {
			t.Errorf("%d packets arrived, %+v; want 2%% of 20000 lost", arrived, c)
		}
	}
}

func TestPathDelayRateAndQueue(t *testing.T) {
	for _, c := range []struct{ uplink, want float64 }{{0, 200}, {120, 120}} {
		link, uplink := Link{Delay: 80 * time.Millisecond, Mbit: 100}, &bottleneck{mbit: c.uplink, queue: 50 * time.Millisecond}
		paths, f := []*path{testPath(link, uplink), testPath(link, uplink)}, offloaded(t, gsoUDP, 30)
		var first, last time.Duration
		for ms := range 1300 {
			now := time.Duration(ms) * time.Millisecond
			if now < time.Second {
				paths[ms%2].send(now, f)
			}
			for paths[0].receive(now) != nil || paths[1].receive(now) != nil {
				if last = now; first == 0 {
					first = now
				}
			}
		}
		mbit := float64(paths[0].counters.Bytes+paths[1].counters.Bytes) * 8e-6 / (last - first).Seconds()
		if math.Abs(mbit/c.want-1) > 0.01 || paths[0].counters.Overflowed == 0 {
			t.Errorf("%.1f Mbit/s, want %.0f and a full queue: %+v", mbit, c.want, paths[0].counters)
		}
		if first.Round(10*time.Millisecond) != link.Delay || last.Round(10*time.Millisecond) != 1130*time.Millisecond {
			t.Errorf("arrivals from %s to %s, want 80ms to 1.13s", first, last)
		}
	}
}

func TestPathCut(t *testing.T) {
	p := testPath(Link{Mbit: 100}, &bottleneck{})
	for _, p.cut = range []bool{true, false} {
		p.send(0, offloaded(t, gsoTCP, 2))
		if dropped := p.receive(time.Second) == nil; dropped != p.cut {
			t.Errorf("cut: %t, dropped: %t", p.cut, dropped)
		}
	}
}
