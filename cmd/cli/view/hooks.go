package view

import (
	"fmt"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// hookLines tells how the hooks that run once stand, one a line.
func hookLines(d *starling.Deployment) string {
	var b strings.Builder
	for _, name := range d.SkippedHooks {
		b.WriteString("  hook " + name + " skipped\n")
	}
	for i := range d.Hooks {
		b.WriteString("  hook " + hookText(&d.Hooks[i]) + "\n")
	}
	return b.String()
}

func hookText(h *starling.HookRun) string {
	parts := []string{h.Name(), string(h.State)}
	if h.Worker != "" {
		parts = append(parts, "on worker "+strings.TrimSuffix(h.Worker, "/hook")+" of "+h.Region)
	}
	if !h.BeganAt.IsZero() && !h.EndedAt.IsZero() {
		parts = append(parts, "in "+h.EndedAt.Sub(h.BeganAt).Round(time.Millisecond).String())
	}
	if h.Attempt > 1 {
		parts = append(parts, fmt.Sprintf("(attempt %d)", h.Attempt))
	}
	return strings.Join(parts, " ")
}
