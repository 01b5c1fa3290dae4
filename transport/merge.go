package transport

import (
	"bytes"
	"net"
	"runtime"
	"sync"
	"time"
)

const (
	maxMergedBytes = 65_000 // of one UDP datagram before segmentation
	// quicBatchBytes is the most that quic-go writes at once.
	quicBatchBytes = 20 << 10
	// minMergedPackets is the shortest write that is likely to be followed by more.
	minMergedPackets = 8
	// mergePause is how long writes go out unmerged after an error, so that quic-go sees it and can react.
	mergePause = time.Minute
)

// messageWriter is the part of *net.UDPConn that sends.
type messageWriter interface {
	WriteMsgUDP(b, oob []byte, addr *net.UDPAddr) (n, oobn int, err error)
}

// writeMerger joins consecutive segmented writes of one connection into one system call. quic-go writes at most
// 20 KiB at a time where the kernel takes 64 KiB, and the cost of a write hardly depends on its size.
// Bytes are held only until the writing goroutine yields. Packets of one connection stay in order.
type writeMerger struct {
	conn messageWriter

	mu           sync.Mutex
	held, oob    []byte
	addr         *net.UDPAddr // quic-go uses one value for all writes of a connection
	flushPending bool
	pausedUntil  time.Time
}

// take reports whether it has taken over a write. Otherwise the caller sends it.
func (m *writeMerger) take(b, oob []byte, addr *net.UDPAddr) bool {
	var scratch [controlBytes]byte
	segment, _ := splitControl(oob, groLevel, gsoType, scratch[:0])
	m.mu.Lock()
	defer m.mu.Unlock()
	if segment > 0 && len(m.held) > 0 && addr == m.addr && bytes.Equal(oob, m.oob) && len(m.held)+len(b) <= maxMergedBytes {
		m.held = append(m.held, b...)
		if len(b)%segment != 0 || len(m.held) > maxMergedBytes-quicBatchBytes { // only the last segment may be short
			m.flush()
		}
		return true
	}
	start := segment >= initialPacketBytes && len(b)%segment == 0 && len(b) >= minMergedPackets*segment
	if start || addr == m.addr {
		m.flush()
	}
	if !start || time.Now().Before(m.pausedUntil) {
		return false
	}
	m.held, m.oob, m.addr = append(m.held, b...), append(m.oob[:0], oob...), addr
	if !m.flushPending {
		m.flushPending = true
		go m.flushSoon()
	}
	return true
}

func (m *writeMerger) flushSoon() {
	runtime.Gosched()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.flushPending = false
	m.flush()
}

// flush sends what is held. To QUIC, a failed write is packet loss. The caller holds mu.
func (m *writeMerger) flush() {
	if len(m.held) == 0 {
		return
	}
	if _, _, err := m.conn.WriteMsgUDP(m.held, m.oob, m.addr); err != nil {
		m.pausedUntil = time.Now().Add(mergePause)
	}
	m.held = m.held[:0]
}
