//go:build linux

package transport

import (
	"bytes"
	"encoding/binary"
	"net"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

// segmenter splits writes into packets as the kernel does.
type segmenter struct {
	mu      sync.Mutex
	packets map[*net.UDPAddr][][]byte
	writes  int
	err     error
}

func (s *segmenter) WriteMsgUDP(b, oob []byte, addr *net.UDPAddr) (n, oobn int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writes++; s.err != nil || len(b) > 65_507 {
		return 0, 0, syscall.EIO
	}
	size, _ := splitControl(oob, groLevel, gsoType, nil)
	if size == 0 {
		size = len(b)
	}
	for rest := b; len(rest) > 0; rest = rest[min(size, len(rest)):] {
		s.packets[addr] = append(s.packets[addr], bytes.Clone(rest[:min(size, len(rest))]))
	}
	return len(b), len(oob), nil
}

func newSegmenter() *segmenter { return &segmenter{packets: map[*net.UDPAddr][][]byte{}} }

func gso(size int) []byte {
	return cmsg(groLevel, gsoType, binary.NativeEndian.AppendUint16(nil, uint16(size)))
}

func mergedWrite(m *writeMerger, b, oob []byte, addr *net.UDPAddr) (err error) {
	if !m.take(b, oob, addr) {
		_, _, err = m.conn.WriteMsgUDP(b, oob, addr)
	}
	return err
}

// Each connection's packets are the same, and in the same order, as without merging.
func TestMergingKeepsPackets(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		addrs := []*net.UDPAddr{{Port: 1}, {Port: 2}}
		plain, merged := newSegmenter(), newSegmenter()
		m := &writeMerger{conn: merged}
		for i := range rapid.IntRange(1, 30).Draw(t, "writes") {
			addr := addrs[rapid.SampledFrom([]int{0, 0, 0, 1}).Draw(t, "to")]
			segment := rapid.SampledFrom([]int{0, 1200, 1452, 1452, 1452}).Draw(t, "segment")
			size := max(1, segment*rapid.SampledFrom([]int{1, 9, 14, 14}).Draw(t, "packets")-rapid.SampledFrom([]int{0, 0, 0, 7}).Draw(t, "short"))
			b, oob := bytes.Repeat([]byte{byte(i)}, size), gso(segment)
			if segment == 0 {
				oob = nil
			}
			if _, _, err := plain.WriteMsgUDP(b, oob, addr); err != nil {
				t.Fatal(err)
			}
			if err := mergedWrite(m, b, oob, addr); err != nil {
				t.Fatal(err)
			}
		}
		m.flushSoon()
		for _, addr := range addrs {
			if got, want := bytes.Join(merged.packets[addr], []byte{255}), bytes.Join(plain.packets[addr], []byte{255}); !bytes.Equal(got, want) {
				t.Fatalf("port %d: %d packets, want %d", addr.Port, len(merged.packets[addr]), len(plain.packets[addr]))
			}
		}
	})
}

func TestMergerSendsThreeWritesAsOne(t *testing.T) {
	out, addr := newSegmenter(), &net.UDPAddr{}
	m := &writeMerger{conn: out, flushPending: true}
	for range 3 {
		if err := mergedWrite(m, make([]byte, 14*1452), gso(1452), addr); err != nil {
			t.Fatal(err)
		}
	}
	if out.writes != 1 || len(out.packets[addr]) != 42 {
		t.Errorf("%d packets in %d writes", len(out.packets[addr]), out.writes)
	}
}

// quic-go turns segmentation off when a write fails, so it must get to see the error.
func TestMergerPausesAfterAnError(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		out, addr, b := newSegmenter(), &net.UDPAddr{}, make([]byte, 14*1452)
		out.err = syscall.EIO
		m := &writeMerger{conn: out}
		if err := mergedWrite(m, b, gso(1452), addr); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if err := mergedWrite(m, b, gso(1452), addr); err == nil {
			t.Error("the second error is hidden too")
		}
		time.Sleep(mergePause)
		out.err = nil
		if !m.take(b, gso(1452), addr) {
			t.Error("merging does not resume")
		}
		synctest.Wait()
		if len(out.packets[addr]) != 14 {
			t.Error("a held write was not sent")
		}
	})
}
