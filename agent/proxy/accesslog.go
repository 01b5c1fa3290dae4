package proxy

import (
	"cmp"
	"fmt"
	"strings"
	"sync"
	"time"
)

const (
	maxAccessLogBytes = 4 << 20 // until the agent takes them; further lines are dropped
	maxLoggedBytes    = 2048    // of a method or target
	accessLogTime     = "2006-01-02T15:04:05.000Z"
)

// accessLog keeps lines in memory. The agent writes them, so no request waits for a disk.
type accessLog struct {
	mu      sync.Mutex
	lines   []byte
	dropped int64
}

func (l *accessLog) add(r *record, o outcome) {
	line := fmt.Sprintf("time=%s client=%s method=%+q path=%+q status=%d ms=%.1f result=%s deployment=%s\n",
		time.Now().UTC().Format(accessLogTime), r.client, bounded(r.request.method), bounded(loggedTarget(r.request.target, r.routes.AccessLogQuery)),
		r.status, r.latency.Seconds()*1000, o, cmp.Or(r.routes.Release, "-"))
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.lines)+len(line) > maxAccessLogBytes {
		l.dropped++
	} else {
		l.lines = append(l.lines, line...)
	}
}

func (l *accessLog) take() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	lines := l.lines
	if l.dropped > 0 {
		lines = fmt.Appendf(lines, "time=%s dropped=%d\n", time.Now().UTC().Format(accessLogTime), l.dropped)
	}
	l.lines, l.dropped = nil, 0
	return lines
}

func bounded(text string) string {
	if len(text) > maxLoggedBytes {
		return text[:maxLoggedBytes] + "..."
	}
	return text
}

// loggedTarget removes what may hold credentials: the authority, the fragment and, unless withQuery, all parameters.
func loggedTarget(target string, withQuery bool) string {
	if !strings.HasPrefix(target, "/") && target != "*" {
		_, rest, _ := strings.Cut(target, "://")
		start := strings.IndexAny(rest, "/?#")
		if start < 0 {
			return ""
		}
		target = rest[start:]
	}
	ends := "?;#"
	if withQuery {
		ends = "#"
	}
	if end := strings.IndexAny(target, ends); end >= 0 {
		return target[:end]
	}
	return target
}
