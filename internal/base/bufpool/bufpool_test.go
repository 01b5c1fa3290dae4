package bufpool

import "testing"

func TestBuffersFit(t *testing.T) {
	for base := 1; base <= 4<<20; base *= 2 {
		for _, n := range []int{base - 1, base, base + 1, base * 5 / 4, base*5/4 + 1, base * 7 / 4} {
			buf := Get(n)
			if len(*buf) != n || cap(*buf) != Capacity(n) || cap(*buf) > max(minBytes, n+n/4) {
				t.Errorf("Get(%d) has length %d and capacity %d", n, len(*buf), cap(*buf))
			}
			Put(buf)
		}
	}
}
