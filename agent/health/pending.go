package health

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
)

// An error's text may differ in every check, and each change costs a report from every machine. So only the first ones are prompt.
const (
	pendingAfter       = 3 * time.Second // since a part's first failure: most programs need a moment to listen
	pendingPromptPause = time.Second
	pendingPromptTexts = 4
	pendingSlowPause   = 15 * time.Second
)

// Pending collects the errors of a starting release's checks. The zero value is ready for concurrent use.
type Pending struct {
	mu    sync.Mutex
	parts map[string]pendingCheck
}

type pendingCheck struct {
	firstFailure time.Time
	err          error // of the last check
}

// Note takes the result of a part's check.
func (p *Pending) Note(part string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.parts == nil {
		p.parts = map[string]pendingCheck{}
	}
	c := p.parts[part]
	if c.err = err; err != nil && c.firstFailure.IsZero() {
		c.firstFailure = time.Now()
	}
	p.parts[part] = c
}

// Report calls changed with the error of the first failing part, and with "" when none is left. It returns when ctx ends.
func (p *Pending) Report(ctx context.Context, changed func(text string)) {
	last, changes := "", 0
	for pause := pendingPromptPause; retry.Sleep(ctx, pause) == nil; {
		if text := p.text(); text != last {
			changed(text)
			last, changes = text, changes+1
		}
		if changes >= pendingPromptTexts {
			pause = pendingSlowPause
		}
	}
}

func (p *Pending) text() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, part := range slices.Sorted(maps.Keys(p.parts)) {
		if c := p.parts[part]; c.err != nil && time.Since(c.firstFailure) >= pendingAfter {
			return "not healthy yet: " + c.err.Error()
		}
	}
	return ""
}
