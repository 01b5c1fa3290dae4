package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/e2e/visitors"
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
	crowds   []*visitors.Crowd // one for each start
}

const shopClientsPerMachine = 6

func newShopClients(t *testing.T, machines []*devcluster.Proc) *shopClients {
	c := &shopClients{machines: machines, http: &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: shopClientsPerMachine}}}
	t.Cleanup(c.http.CloseIdleConnections)
	return c
}

// post sends a request that neither the client nor the proxy repeats.
func (c *shopClients) post(m *devcluster.Proc, path string) {
	c.crowds[len(c.crowds)-1].Send(c.request(m, path))
}

func (c *shopClients) request(m *devcluster.Proc, path string) func(*visitors.Request) time.Duration {
	return func(r *visitors.Request) time.Duration {
		res, err := c.http.Post(fmt.Sprint("http://127.0.0.1:", m.AppPort, path), "", nil)
		if r.Target, r.Err = m.Name, err; err == nil {
			res.Body.Close()
			if r.Release = res.Header.Get("Version"); res.StatusCode != http.StatusOK {
				r.Err = errors.New(res.Status)
			}
		}
		return 100*time.Millisecond - time.Since(r.Began)
	}
}

// start sends up to 10 requests a second from each client.
func (c *shopClients) start(t *testing.T) (stop func()) {
	crowd := visitors.New(t)
	c.crowds = append(c.crowds, crowd)
	for _, m := range slices.Repeat(c.machines, shopClientsPerMachine) {
		crowd.Go(c.request(m, "/"), nil)
	}
	return func() { crowd.Stop() }
}

// where returns the matching answers, oldest first.
func (c *shopClients) where(match func(shopAnswer) bool) (answers []shopAnswer) {
	for _, crowd := range c.crowds {
		for _, r := range crowd.Since(time.Time{}) {
			m := c.machines[slices.IndexFunc(c.machines, func(m *devcluster.Proc) bool { return m.Name == r.Target })]
			if a := (shopAnswer{m, r.Release, r.Err != nil, r.Began.Add(r.Took), r.Took}); match(a) {
				answers = append(answers, a)
			}
		}
	}
	return answers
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
