package httpapi

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Blocking are the parameters of a read that waits for a change.
type Blocking struct {
	Index uint64 `query:"index" doc:"Block until the index exceeds this value, taken from the X-Starling-Index of an earlier response"`
	Wait  string `query:"wait" doc:"Maximum time to block. Defaults to 30s; at most 60s"`
}

// Stale is the parameter of a read that any region may answer.
type Stale struct {
	Stale string `query:"stale" doc:"If present, allow the response to come from this region's copy, which may be stale"`
}

// Consistent is the parameter of a read that must show every change that was answered
// before it began.
type Consistent struct {
	Consistent string `query:"consistent" doc:"If present, the response reflects every change acknowledged before the request. This costs one log entry, shared among concurrent reads"`
}

// block waits until the applied index is above that of b, or b's time is over. It
// returns the index as it was before anything is read, so that no change is missed.
func (a *api) block(ctx context.Context, b Blocking) (uint64, error) {
	wait, err := b.wait()
	if err != nil {
		return 0, err
	}
	if b.Index == 0 {
		return a.State.Leader().Index, nil
	}
	return a.waitAbove(ctx, b.Index, wait), nil
}

// wait returns how long the caller would wait for a change.
func (b *Blocking) wait() (time.Duration, error) {
	if b.Wait == "" {
		return defWait, nil
	}
	var d starling.Duration
	if err := d.UnmarshalText([]byte(b.Wait)); err != nil {
		return 0, starling.Invalidf("wait", "%v", err)
	}
	if d < 0 {
		return 0, starling.Invalidf("wait", "%s is negative", d)
	}
	return min(d.D(), maxWait), nil
}

func (a *api) waitAbove(ctx context.Context, index uint64, wait time.Duration) uint64 {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return a.State.WaitIndex(ctx, index)
}
