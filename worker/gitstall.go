package worker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
)

const (
	gitStallTimeout = time.Minute
	stallSamples    = 12 // per timeout
)

var errStalled = errors.New("the git host stopped responding")

// waitForStall reports whether git's processes were idle for g.stallTimeout before ctx ended. Git itself has no timeout
// for a silent host, and waits five minutes for a TLS handshake.
func (g *git) waitForStall(ctx context.Context, c gitCall, session int) bool {
	var before string
	for idle := 0; idle < stallSamples; {
		if retry.Sleep(ctx, g.stallTimeout/stallSamples) != nil {
			return false
		}
		if now := idleCounters(session); now == "" || now != before {
			before, idle = now, 0
		} else {
			idle++
		}
	}
	return !strings.HasPrefix(c.url, "https://") || !g.hasOwnTimeout(ctx, c)
}

// hasOwnTimeout reports whether the worker's settings enable or disable git's own HTTP timeout.
func (g *git) hasOwnTimeout(ctx context.Context, c gitCall) bool {
	c.input, c.output = nil, nil
	settings, err := g.execute(ctx, c, "config", "--get-regexp", `^http\..*lowspeedtime$`)
	return err != nil || strings.Count(settings, "\n") > 1 || os.Getenv("GIT_HTTP_LOW_SPEED_TIME") != ""
}

// idleCounters returns the I/O counters of a session's processes, or "" unless all are known to be sleeping.
func idleCounters(session int) string {
	all, err := listProcs()
	if err != nil {
		return ""
	}
	var counters []byte
	for _, p := range all {
		if p.session != session || p.dead {
			continue
		}
		stat, statErr := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.pid))
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", p.pid))
		if statErr != nil || err != nil || !bytes.Contains(stat, []byte(") S ")) {
			return ""
		}
		transferred, _, _ := bytes.Cut(text, []byte("syscr")) // calls that move no bytes are not progress
		counters = append(counters, transferred...)
	}
	return string(counters)
}
