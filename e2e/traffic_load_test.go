package e2e

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
)

// shopAnswer is what a client of testdata/shop saw.
type shopAnswer struct {
	machine *devcluster.Proc
	version string // empty unless the app answered
	failed  bool
	at      time.Time
	took    time.Duration
}

// shopClients sends requests to every machine and records each answer.
type shopClients struct {
	machines []*devcluster.Proc
	http     *http.Client

	mu      sync.Mutex
	answers []shopAnswer
}

const shopClientsPerMachine = 6

func newShopClients(t *testing.T, machines []*devcluster.Proc) *shopClients {
	c := &shopClients{machines: machines, http: &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: shopClientsPerMachine}}}
	t.Cleanup(c.http.CloseIdleConnections)
	return c
}

// post sends a request that neither the client nor the proxy repeats.
func (c *shopClients) post(m *devcluster.Proc, path string) {
	a, began := shopAnswer{machine: m, failed: true}, time.Now()
	if res, err := c.http.Post(fmt.Sprint("http://127.0.0.1:", m.AppPort, path), "", nil); err == nil {
		res.Body.Close()
		a.version, a.failed = res.Header.Get("Version"), res.StatusCode != http.StatusOK
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	a.at, a.took = time.Now(), time.Since(began)
	c.answers = append(c.answers, a)
}

// start sends up to 10 requests a second from each client.
func (c *shopClients) start(t *testing.T) (stop func()) {
	var done atomic.Bool
	var clients sync.WaitGroup
	for _, m := range slices.Repeat(c.machines, shopClientsPerMachine) {
		clients.Go(func() {
			for tick := time.Tick(100 * time.Millisecond); !done.Load(); <-tick {
				c.post(m, "/")
			}
		})
	}
	stop = func() { done.Store(true); clients.Wait() }
	t.Cleanup(stop)
	return stop
}

// where returns the matching answers, oldest first.
func (c *shopClients) where(match func(shopAnswer) bool) []shopAnswer {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.answers), func(a shopAnswer) bool { return !match(a) })
}

func (c *shopClients) failedSince(since time.Time) []shopAnswer {
	return c.where(func(a shopAnswer) bool { return a.failed && a.at.After(since) })
}

// machinesWith counts the machines that have answered with a version since some time.
func (c *shopClients) machinesWith(version string, since time.Time) int {
	seen := map[*devcluster.Proc]bool{}
	for _, a := range c.where(func(a shopAnswer) bool { return a.version == version && a.at.After(since) }) {
		seen[a.machine] = true
	}
	return len(seen)
}
