package blobcache

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const minBufferBytes = 256 << 10

// Buffers hands out buffers for chunks, in sizes from minBufferBytes doubling up to
// MaxChunkBytes, never more than a budget of bytes at once.
type Buffers struct {
	budgetBytes int64
	budget      *semaphore.Weighted
	patient     time.Duration // how long to wait for the budget
	pools       pools
}

// pools keep buffers by size, for as long as the garbage collector lets them: of *[]byte, minBufferBytes << i long.
type pools [5]sync.Pool

// classOf returns in which pool buffers for n bytes are, and how long those are.
func classOf(n int) (class, size int) {
	for size = minBufferBytes; size < n; size *= 2 {
		class++
	}
	return class, size
}

// get returns a buffer of n bytes, starling.MaxChunkBytes at most.
func (p *pools) get(n int) *[]byte {
	class, size := classOf(n)
	buf, ok := p[class].Get().(*[]byte)
	if !ok {
		b := make([]byte, size)
		buf = &b
	}
	*buf = (*buf)[:n]
	return buf
}

func (p *pools) put(buf *[]byte) {
	class, _ := classOf(cap(*buf))
	p[class].Put(buf)
}

// NewBuffers returns Buffers whose Take waits at most patience for room in the budget.
func NewBuffers(budgetBytes int64, patience time.Duration) *Buffers {
	budgetBytes = max(budgetBytes, starling.MaxChunkBytes)
	return &Buffers{budgetBytes: budgetBytes, budget: semaphore.NewWeighted(budgetBytes), patient: patience}
}

// Take returns a buffer of n bytes, ErrUnavailable if the budget is spent for long.
func (b *Buffers) Take(ctx context.Context, n int) (*[]byte, error) {
	_, size := classOf(n)
	if err := b.reserve(ctx, int64(size)); err != nil {
		return nil, err
	}
	return b.pools.get(n), nil
}

// reserve takes n bytes out of the budget for memory that comes from elsewhere; the
// caller gives them back with unreserve.
func (b *Buffers) reserve(ctx context.Context, n int64) error {
	ctx, cancel := context.WithTimeout(ctx, b.patient)
	defer cancel()
	if err := b.budget.Acquire(ctx, min(n, b.budgetBytes)); err != nil {
		return fmt.Errorf("%w: too many transfers at once", starling.ErrUnavailable)
	}
	return nil
}

func (b *Buffers) unreserve(n int64) { b.budget.Release(min(n, b.budgetBytes)) }

// Give releases a buffer that Take returned.
func (b *Buffers) Give(buf *[]byte) {
	size := int64(cap(*buf))
	b.pools.put(buf)
	b.unreserve(size)
}

// TakeUnbudgeted returns a buffer of n bytes without waiting. The caller must bound its own memory use.
func (b *Buffers) TakeUnbudgeted(n int) *[]byte { return b.pools.get(n) }

// GiveUnbudgeted releases a buffer that TakeUnbudgeted returned.
func (b *Buffers) GiveUnbudgeted(buf *[]byte) { b.pools.put(buf) }
