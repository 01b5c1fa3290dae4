// Package bufpool is the process's pool of large byte buffers. The garbage collector empties it, so an idle process holds none.
package bufpool

import (
	"math/bits"
	"sync"
)

const (
	minBytes = 4 << 10
	stepBits = 2 // four sizes per doubling, so a buffer is at most a quarter larger than requested
)

var pools [bits.UintSize << stepBits]sync.Pool // of *[]byte

func classOf(n int) (class, capacity int) {
	last := max(n, minBytes) - 1
	shift := bits.Len(uint(last)) - 1 - stepBits
	return shift<<stepBits + last>>shift, (last>>shift + 1) << shift
}

// Capacity returns the capacity of the buffer that Get(n) returns.
func Capacity(n int) int {
	_, capacity := classOf(n)
	return capacity
}

// Get returns a buffer of length n with arbitrary content.
func Get(n int) *[]byte {
	class, capacity := classOf(n)
	if buf, ok := pools[class].Get().(*[]byte); ok {
		*buf = (*buf)[:n]
		return buf
	}
	buf := make([]byte, n, capacity)
	return &buf
}

// Put releases a buffer that Get returned. Its capacity must be unchanged.
func Put(buf *[]byte) {
	class, _ := classOf(cap(*buf))
	pools[class].Put(buf)
}
