package bench

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/bench/lab"
	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const wanSampleEvery = 250 * time.Millisecond

var errTransferTooShort = errors.New("replication ended too soon; raise --bytes")

// wanTransfer follows the bulk deployment.
type wanTransfer struct {
	*wanRun
	urgent        *urgentRun // nil: not measured
	began, cutAt  time.Time
	before        [][]lab.PathCounters // at the submission, by sender, then receiver
	built, placed atomic.Bool
	stored, wire  []progressCurve // by region: bytes in its caches, and bytes delivered to its host
	cpuBefore     map[string]float64
	deployment    *starling.Deployment
}

func (t *wanTransfer) run(ctx context.Context, s starling.Submission) (err error) {
	t.stored, t.wire = make([]progressCurve, t.Regions), make([]progressCurve, t.Regions)
	t.before = make([][]lab.PathCounters, t.Regions)
	for from := range t.Regions {
		for to := range t.Regions {
			t.before[from] = append(t.before[from], t.net.Counters(from, to))
		}
	}
	if t.cpuBefore, err = t.cpuSeconds(); err != nil {
		return err
	}
	t.began = time.Now()
	if err := t.sample(ctx); err != nil {
		return err
	}
	if t.deployment, err = t.api.Submit(ctx, s); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return t.follow(ctx) })
	if t.Cut > 0 {
		g.Go(func() error { return t.cut(ctx) })
	}
	if t.urgent != nil {
		g.Go(func() error { return t.urgentBeside(ctx) })
	}
	if err := g.Wait(); err != nil {
		d := t.deployment
		return fmt.Errorf("deployment %s, %.0f%% at the last region, waiting for %q: %w", d.Phase, 100*t.arrived(), d.WaitsFor, errors.Join(err, t.world.Crashed()))
	}
	return nil
}

func (t *wanTransfer) follow(ctx context.Context) error {
	for retry.Sleep(ctx, wanSampleEvery) == nil {
		d, err := t.api.Deployment(ctx, t.deployment.ID)
		if err != nil {
			return err
		}
		t.deployment = d
		if d.Phase.Terminal() {
			if err := t.checkSucceeded(d); err != nil {
				return err
			}
		}
		if !t.placed.Load() {
			if err := t.sample(ctx); err != nil {
				return err
			}
		}
		built := d.Phase != starling.PhaseQueued && d.Phase != starling.PhaseBuilding
		t.built.Store(built)
		t.placed.Store(built && d.Phase != starling.PhaseReplicating)
		t.Tell.Tell(string(d.Phase), min(1, t.arrived())*float64(t.Bytes)/1e6, float64(t.Bytes)/1e6, "MB")
		if d.Phase.Terminal() || t.CachesOnly && t.placed.Load() {
			return nil
		}
	}
	return ctx.Err()
}

func (r *wanRun) checkSucceeded(d *starling.Deployment) error {
	if d.Phase != starling.PhaseSucceeded || d.Machines.Healthy != r.Regions {
		return fmt.Errorf("app %s ended as %s with %d of %d machines healthy: %s", d.App, d.Phase, d.Machines.Healthy, r.Regions, d.Reason)
	}
	return nil
}

func (t *wanTransfer) sample(ctx context.Context) error {
	for region := 1; region < t.Regions; region++ {
		var stored float64
		for _, c := range t.caches[region] {
			n, err := c.storedBytes(ctx)
			if err != nil {
				return fmt.Errorf("metrics of a cache in %s: %w", regionName(region), err)
			}
			stored += n
		}
		at := time.Since(t.began).Seconds()
		t.stored[region] = append(t.stored[region], progressPoint{at, stored})
		t.wire[region] = append(t.wire[region], progressPoint{at, float64(t.inbound(region).Bytes)})
	}
	return nil
}

// inbound sums the traffic to a region since the submission.
func (t *wanTransfer) inbound(region int) (sum lab.PathCounters) {
	for from := range t.Regions {
		now, before := t.net.Counters(from, region), t.before[from][region]
		sum.Packets += now.Packets - before.Packets
		sum.Lost += now.Lost - before.Lost
		sum.Overflowed += now.Overflowed - before.Overflowed
		sum.Bytes += now.Bytes - before.Bytes
	}
	return sum
}

// arrived estimates the share of the artifact that has reached the last region.
func (t *wanTransfer) arrived() float64 {
	return float64(t.inbound(t.Regions-1).Bytes) / float64(t.Bytes)
}

// await reports whether a condition came true before replication ended.
func (t *wanTransfer) await(ctx context.Context, condition func() bool) bool {
	for !t.placed.Load() && retry.Sleep(ctx, faultEvery) == nil {
		if condition() {
			return true
		}
	}
	return false
}

// cut disconnects the last region once the build has ended and 30% has arrived. Regions fetch while a build
// uploads, so at 70% it no longer waits for the build.
func (t *wanTransfer) cut(ctx context.Context) error {
	if !t.await(ctx, func() bool { return t.built.Load() && t.arrived() >= 0.3 || t.arrived() >= 0.7 }) {
		return cmp.Or(ctx.Err(), fmt.Errorf("--cut: %w", errTransferTooShort))
	}
	t.cutAt = time.Now()
	t.net.SetCut(t.Regions-1, true)
	defer t.net.SetCut(t.Regions-1, false)
	return retry.Sleep(ctx, t.Cut)
}

// cacheGauge reads a cache's metrics.
type cacheGauge struct {
	client *http.Client
	url    string
}

func newCacheGauge(h lab.Host, addr string) cacheGauge {
	return cacheGauge{&http.Client{Transport: &http.Transport{DialContext: h.Dial, DisableCompression: true}}, "http://" + addr + "/metrics"}
}

func (c cacheGauge) storedBytes(ctx context.Context) (sum float64, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.url, nil)
	if err != nil {
		return 0, err
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, resp.Body.Close()) }()
	if resp.StatusCode != http.StatusOK {
		return 0, errors.New(resp.Status)
	}
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() {
		series, value, _ := strings.Cut(lines.Text(), " ")
		if strings.HasPrefix(series, "starling_cache_bytes{") && !strings.Contains(series, `state="free"`) {
			n, err := strconv.ParseFloat(value, 64)
			if err != nil {
				return 0, err
			}
			sum += n
		}
	}
	return sum, lines.Err()
}
