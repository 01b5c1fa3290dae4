package proxy

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"time"
)

const (
	// RecentMinutes is the period of ErrorCount.Recent.
	RecentMinutes = 10
	// logInterval is the least time between two log lines for one kind of error.
	logInterval = 10 * time.Second
)

// failure is a kind of error that the proxy itself returns. It holds nothing of the request, which may have secrets.
type failure struct {
	kind   string
	status int // zero: the connection or stream is aborted instead
	text   string
}

var (
	errUnavailable    = &failure{"unavailable", 503, "no process of the app is ready"}
	errHoldTimeout    = &failure{"timeout", 503, "no release accepts connections"}
	errTooManyWaiting = &failure{"queue_full", 503, "too many requests are waiting for the app"}
	errSpoolFull      = &failure{"buffer_full", 503, "there is no room to buffer the request"}
	errNoResponse     = &failure{"no_response", 502, "the app closed the connection without a response"}
	errBadResponse    = &failure{"invalid_response", 502, "the app did not send a valid response"}
	errStreamLost     = &failure{"stream_lost", 0, "the app closed the connection during an HTTP/2 response"}
	errBadRequest     = &failure{"invalid_request", 400, "the request is malformed, or its length is ambiguous"}
	errHeadTooLarge   = &failure{"head_too_large", 431, "the request's headers exceed 1 MiB"}
	errBodyTooLarge   = &failure{"body_too_large", 413, "the request's body exceeds max_request_mb"}
	errBadProxyHeader = &failure{"invalid_proxy_header", 0, "a trusted address sent no valid PROXY protocol header"}
	errFlood          = &failure{"flood", 0, "an HTTP/2 connection exceeded its buffers or broke the protocol"}
)

var statusTexts = map[int]string{
	400: "Bad Request", 413: "Content Too Large", 431: "Request Header Fields Too Large", 502: "Bad Gateway", 503: "Service Unavailable",
}

func (f *failure) Error() string { return f.text }

func (f *failure) withoutResponse() *failure { return &failure{f.kind, 0, f.text} }

// explanation is the text for operators. The proxy cannot tell a crash from a stop by the agent.
func (f *failure) explanation() string {
	if f.kind == errNoResponse.kind || f.kind == errStreamLost.kind {
		return f.text + ", or was stopped when `drain` ended"
	}
	return f.text
}

func (f *failure) body() string { return "starling proxy: " + f.text + "\n" }

// http1Response is the last response on its connection.
func (f *failure) http1Response(withBody bool) []byte {
	b := fmt.Appendf(nil, "HTTP/1.1 %d %s\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: %d\r\nConnection: close\r\n\r\n",
		f.status, statusTexts[f.status], len(f.body()))
	if withBody {
		b = append(b, f.body()...)
	}
	return b
}

// ErrorCount says how often the proxy itself has returned one kind of error.
type ErrorCount struct {
	Kind   string `json:"kind"`
	Status int    `json:"status,omitempty"` // of the HTTP response; zero: the connection or stream was aborted
	Text   string `json:"text"`
	Total  int64  `json:"total"`  // since the process started
	Recent int64  `json:"recent"` // in the last RecentMinutes
}

// Outcome is what clients got: an HTTP status, or "aborted".
func (e ErrorCount) Outcome() string {
	if e.Status == 0 {
		return "aborted"
	}
	return strconv.Itoa(e.Status)
}

// failureLog counts failures, and logs each kind at most once in logInterval.
type failureLog struct {
	log   *slog.Logger
	began time.Time

	mu    sync.Mutex
	kinds map[failure]*tally
}

type tally struct {
	total, logged int64
	muted         bool // a line was logged within logInterval
	minutes       [RecentMinutes]struct{ number, count int64 }
}

func newFailureLog(log *slog.Logger) *failureLog {
	return &failureLog{log: log, began: time.Now(), kinds: map[failure]*tally{}}
}

func (l *failureLog) minute() int64 { return int64(time.Since(l.began) / time.Minute) }

func (l *failureLog) add(f *failure) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.kinds[*f]
	if t == nil {
		t = new(tally)
		l.kinds[*f] = t
	}
	now := l.minute()
	slot := &t.minutes[now%RecentMinutes]
	if slot.number != now {
		slot.number, slot.count = now, 0
	}
	slot.count++
	if t.total++; !t.muted {
		l.write(f, t)
	}
}

// write logs what is new. The caller holds mu.
func (l *failureLog) write(f *failure, t *tally) {
	if t.muted = t.total > t.logged; !t.muted {
		return
	}
	l.log.Warn("the proxy returned errors", "status", ErrorCount{Status: f.status}.Outcome(), "count", t.total-t.logged, "reason", f.text)
	t.logged = t.total
	time.AfterFunc(logInterval, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.write(f, t)
	})
}

// flush logs what was held back, because the process exits.
func (l *failureLog) flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for f, t := range l.kinds {
		l.write(&f, t)
	}
}

func (l *failureLog) counts() (all []ErrorCount) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.minute()
	for f, t := range l.kinds {
		e := ErrorCount{Kind: f.kind, Status: f.status, Text: f.explanation(), Total: t.total}
		for _, slot := range t.minutes {
			if now-slot.number < RecentMinutes {
				e.Recent += slot.count
			}
		}
		all = append(all, e)
	}
	slices.SortFunc(all, func(a, b ErrorCount) int { return cmp.Or(b.Status-a.Status, cmp.Compare(a.Kind, b.Kind)) })
	return all
}
