package native

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/agent/proxy"
)

// errorReportPause bounds how often changing counts of proxy errors cause a report.
const errorReportPause = 10 * time.Second

// proxyHealth is what an app's proxies have said about themselves. Its lock is never held during I/O.
type proxyHealth struct {
	changed func()

	mu         sync.Mutex
	problems   map[uint16]string
	last       map[uint16]proxy.Status
	totals     map[ProxyErrorKind]int64
	count      int64
	text       string
	reportedAt time.Time
}

// ProxyErrorKind is a kind of error that a proxy itself returns, and what clients got.
type ProxyErrorKind struct{ Kind, Outcome string }

func newProxyHealth(conf Config) *proxyHealth {
	h := &proxyHealth{changed: conf.Changed, problems: map[uint16]string{}, last: map[uint16]proxy.Status{}, totals: map[ProxyErrorKind]int64{}}
	if h.changed == nil {
		h.changed = func() {}
	}
	return h
}

// setProblem says why a port accepts no clients. Empty: it does.
func (h *proxyHealth) setProblem(port uint16, problem string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.problems[port] != problem {
		h.problems[port] = problem
		go h.changed() // the agent's loop may be waiting for this goroutine
	}
}

// problemOf returns why one of the ports accepts no clients, or "".
func (h *proxyHealth) problemOf(ports []uint16) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, port := range ports {
		if problem := h.problems[port]; problem != "" {
			return fmt.Sprintf("the proxy of port %d accepts no clients: %s", port, problem)
		}
	}
	return ""
}

func (h *proxyHealth) forget(port uint16) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.problems, port)
	delete(h.last, port)
	h.summarise()
}

func (h *proxyHealth) observe(port uint16, status proxy.Status) {
	h.setProblem(port, status.Problem)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.last[port].Hung != status.Hung {
		go h.changed()
	}
	if before := h.last[port]; before.PID == status.PID {
		h.addTotals(before.Errors, -1)
	}
	h.addTotals(status.Errors, 1)
	if h.last[port] = status; time.Since(h.reportedAt) >= errorReportPause {
		h.summarise()
	}
}

func (h *proxyHealth) addTotals(counts []proxy.ErrorCount, sign int64) {
	for _, e := range counts {
		h.totals[ProxyErrorKind{e.Kind, e.Outcome()}] += sign * e.Total
	}
}

func (h *proxyHealth) summarise() {
	var count int64
	var texts []string
	for _, port := range slices.Sorted(maps.Keys(h.last)) {
		for _, e := range h.last[port].Errors {
			if count += e.Recent; e.Recent > 0 {
				texts = append(texts, fmt.Sprintf("%d × %s on port %d (%s)", e.Recent, e.Outcome(), port, e.Text))
			}
		}
	}
	if text := strings.Join(texts, ", "); text != h.text {
		h.count, h.text, h.reportedAt = count, text, time.Now()
		go h.changed()
	}
}

// ProxyErrors counts and describes the errors that the app's proxies have returned in the last proxy.RecentMinutes.
func (d *Driver) ProxyErrors() (count int64, text string) {
	h := d.proxies.health
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.count, h.text
}

// Hangs reports whether no process behind the proxy of a port answers requests.
func (d *Driver) Hangs(port int) bool {
	h := d.proxies.health
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last[uint16(port)].Hung
}

// ProxyErrorTotals counts all errors that the app's proxies have returned.
func (d *Driver) ProxyErrorTotals() map[ProxyErrorKind]int64 {
	h := d.proxies.health
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.totals)
}
