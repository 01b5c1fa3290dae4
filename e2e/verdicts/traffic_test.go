package verdicts

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
)

const (
	balancerHost   = "balancer.example" // the Host of HAProxy's checks
	requestTimeout = 30 * time.Second   // also bounds the number of waiting visitors
	loggedErrors   = 3                  // of visits, in each scenario
)

// startBalancer runs HAProxy until the test ends, and returns its address.
// Its checks have the default timing: every 2 s, and three failures drop a machine.
func startBalancer(t *testing.T, s scenario, backends []string) string {
	address := fmt.Sprint("127.0.0.1:", testenv.FreePort(t))
	proto, check, expect := "", "meth GET", "status 200"
	if s.server == grpc { // only a call that fails has its status among the headers
		proto, check, expect = "proto h2", "meth POST hdr content-type application/grpc", "status 200\n  http-check expect ! hdr name grpc-status"
	}
	config := fmt.Sprintf(`global
  nbthread 1
  maxconn 400
listen app
  mode http
  bind %[1]s %[2]s
  timeout connect 5s
  timeout client 1m
  timeout server 1m
  balance roundrobin
  option forwardfor
  option httpchk
  http-check connect default %[2]s
  http-check send %[3]s uri %[4]s ver HTTP/1.1 hdr host %[5]s
  http-check expect %[6]s
  server first %[7]s check %[2]s
  server second %[8]s check %[2]s
`, address, proto, check, s.healthPath, balancerHost, expect, backends[0], backends[1])
	cmd := exec.CommandContext(t.Context(), "haproxy", "-db", "-f", testenv.WriteFile(t, "haproxy.cfg", config))
	cmd.Stderr = t.Output()
	must(t, testenv.StartChild(cmd, syscall.SIGKILL))
	t.Cleanup(func() {
		if err := cmd.Wait(); cmd.ProcessState.Exited() {
			t.Error("HAProxy ended early:", err)
		}
	})
	return address
}

type client struct {
	scenario
	http                 http.Client
	answered, unanswered atomic.Int64 // visits
}

func newClient(t *testing.T, s scenario) *client {
	transport := &http.Transport{MaxIdleConnsPerHost: 32, Protocols: new(http.Protocols)}
	transport.Protocols.SetHTTP1(s.server != grpc)
	transport.Protocols.SetUnencryptedHTTP2(s.server == grpc)
	t.Cleanup(transport.CloseIdleConnections)
	return &client{scenario: s, http: http.Client{Transport: transport, Timeout: requestTimeout}}
}

// version sends a request, and returns the version of the app that answered it with any status.
func (c *client) version(ctx context.Context, address, path string, header http.Header) (string, error) {
	method, body := http.MethodGet, []byte(nil)
	if c.server == grpc {
		method, body = http.MethodPost, make([]byte, 5) // an empty message
		header.Set("Content-Type", "application/grpc")
		header.Set("Te", "trailers")
	}
	request, err := http.NewRequestWithContext(ctx, method, "http://"+address+path, bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Header = header
	response, err := c.http.Do(request)
	if err != nil {
		return "", err
	}
	_, err = io.Copy(io.Discard, response.Body)
	version := response.Header.Get("Version")
	if version == "" {
		err = errors.Join(err, fmt.Errorf("a proxy answered %s", response.Status))
	}
	return version, errors.Join(err, response.Body.Close())
}

// establishTraffic sends visitors until the test ends. It returns when the previous release has had traffic for baselineTime.
func (c *client) establishTraffic(t *testing.T, balancer string) {
	forwards := func() error {
		_, err := c.version(t.Context(), balancer, c.healthPath, http.Header{})
		return err
	}
	testenv.Eventually(t, settleTimeout, forwards)
	if c.traffic.perSecond > 0 {
		var visitors sync.WaitGroup
		visitors.Go(func() { c.sendVisitors(t, balancer) })
		t.Cleanup(func() {
			visitors.Wait()
			t.Logf("the app answered %d visits, and did not answer %d", c.answered.Load(), c.unanswered.Load())
		})
		testenv.Until(t, settleTimeout, "a visitor is answered", func() bool { return c.answered.Load() > 0 })
	}
	time.Sleep(baselineTime)
	testenv.Eventually(t, settleTimeout, forwards) // fails if HAProxy's checks reject the previous release
}

// sendVisitors is a Poisson process, so neither arrivals nor paths depend on the responses.
func (c *client) sendVisitors(t *testing.T, balancer string) {
	ctx := t.Context()
	var visits sync.WaitGroup
	defer visits.Wait()
	random := rand.New(rand.NewPCG(*seed, uint64(crc32.ChecksumIEEE([]byte(c.name)))))
	var current mix
	for at := time.Now(); ; at = at.Add(time.Duration(random.ExpFloat64() / c.traffic.perSecond * float64(time.Second))) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(at)):
		}
		if c.traffic.changing && at.After(current.until) {
			current = newMix(random, at)
		}
		path := c.path(current.page(random.Float64()))
		visits.Go(func() {
			if _, err := c.version(ctx, balancer, path, http.Header{"User-Agent": {"Mozilla/5.0"}, "Cookie": {"session=1"}}); err == nil {
				c.answered.Add(1)
			} else if ctx.Err() == nil && c.unanswered.Add(1) <= loggedErrors {
				t.Log(time.Now().Format(time.TimeOnly), err)
			}
		})
	}
}

// mix has the share of each page for some time. The home page gets the rest.
type mix struct {
	until                          time.Time
	asset, report, missing, broken float64
}

func newMix(random *rand.Rand, now time.Time) mix {
	return mix{
		until: now.Add(time.Duration(5+random.IntN(16)) * time.Second),
		asset: 0.35 * random.Float64(), report: 0.3 * random.Float64(), missing: 0.3 * random.Float64(), broken: 0.04 * random.Float64(),
	}
}

func (m mix) page(x float64) string {
	switch {
	case x < m.asset:
		return "asset"
	case x < m.asset+m.report:
		return "report"
	case x < m.asset+m.report+m.missing:
		return "missing"
	case x < m.asset+m.report+m.missing+m.broken:
		return "broken"
	}
	return "home"
}
