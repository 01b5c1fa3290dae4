package blobcache

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/starlingdeploy/starling/internal/base/bufpool"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Buffers hands out buffers for chunks, never more than a budget of bytes at once.
type Buffers struct {
	budgetBytes int64
	budget      *semaphore.Weighted
	patient     time.Duration // how long to wait for the budget
}

// NewBuffers returns Buffers whose Take waits at most patience for room in the budget.
func NewBuffers(budgetBytes int64, patience time.Duration) *Buffers {
	budgetBytes = max(budgetBytes, starling.MaxChunkBytes)
	return &Buffers{budgetBytes: budgetBytes, budget: semaphore.NewWeighted(budgetBytes), patient: patience}
}

// Take returns a buffer of n bytes, ErrUnavailable if the budget is spent for long.
func (b *Buffers) Take(ctx context.Context, n int) (*[]byte, error) {
	if err := b.reserve(ctx, int64(bufpool.Capacity(n))); err != nil {
		return nil, err
	}
	return bufpool.Get(n), nil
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
	bufpool.Put(buf)
	b.unreserve(size)
}

// TakeUnbudgeted returns a buffer of n bytes without waiting. The caller must bound its own memory use.
func (b *Buffers) TakeUnbudgeted(n int) *[]byte { return bufpool.Get(n) }

// GiveUnbudgeted releases a buffer that TakeUnbudgeted returned.
func (b *Buffers) GiveUnbudgeted(buf *[]byte) { bufpool.Put(buf) }
