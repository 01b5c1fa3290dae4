package wan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/bench/distribute"
	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/rig/lab"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/internal/base/retry"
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
		return trial.Wrong(fmt.Errorf("app %s ended as %s with %d of %d machines healthy: %s", d.App, d.Phase, d.Machines.Healthy, r.Regions, d.Reason))
	}
	return nil
}

func (t *wanTransfer) sample(ctx context.Context) error {
	for region := 1; region < t.Regions; region++ {
		var stored float64
		for _, url := range t.caches[region] {
			n, err := storedBytes(ctx, t.net.Hosts()[region], url)
			if err != nil {
				return fmt.Errorf("metrics of a cache in %s: %w", rig.RegionName(region), err)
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
	for !t.placed.Load() && retry.Sleep(ctx, distribute.FaultEvery) == nil {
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

// storedBytes reads a cache's metrics.
func storedBytes(ctx context.Context, h lab.Host, url string) (sum float64, err error) {
	metrics, err := rig.Get(ctx, h, url)
	for line := range strings.SplitSeq(string(metrics), "\n") {
		series, value, _ := strings.Cut(line, " ")
		if strings.HasPrefix(series, "starling_cache_bytes{") && !strings.Contains(series, `state="free"`) {
			n, err := strconv.ParseFloat(value, 64)
			if err != nil {
				return 0, err
			}
			sum += n
		}
	}
	return sum, err
}

// maxTCPSeconds bounds the reference stream to the bytes that the link carries in this time.
const maxTCPSeconds = 15

// measureTCP sends one stream with BBR from the home to the second region.
func (r *wanRun) measureTCP(ctx context.Context) (*Goodput, error) {
	mbit := r.link(0, 1).Mbit
	if r.UplinkMbit > 0 {
		mbit = min(mbit, float64(r.UplinkMbit))
	}
	total := min(r.Bytes, int64(mbit*rig.BytesPerMbit*maxTCPSeconds))
	from, to := r.net.Hosts()[0], r.net.Hosts()[1]
	var l net.Listener
	err := from.Do(func() (err error) {
		cfg := net.ListenConfig{Control: useBBR}
		cfg.SetMultipathTCP(false)
		l, err = cfg.Listen(ctx, "tcp", from.IP+":0")
		return err
	})
	if err != nil {
		return nil, err
	}
	// The group's context ends with Wait at the latest. Closing only unblocks: the byte count decides on success.
	g, ctx := errgroup.WithContext(ctx)
	context.AfterFunc(ctx, func() { _ = l.Close() })
	g.Go(func() error {
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		buf := make([]byte, 1<<20)
		for left := total; left > 0 && err == nil; left -= int64(len(buf)) {
			_, err = conn.Write(buf[:min(left, int64(len(buf)))])
		}
		return err
	})
	received, began := progressCurve{{}}, time.Now()
	g.Go(func() error {
		conn, err := to.Dial(ctx, "tcp", l.Addr().String())
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		buf := make([]byte, 1<<20)
		for got := int64(0); got < total; {
			n, err := conn.Read(buf)
			if err != nil {
				return err
			}
			got += int64(n)
			if at := time.Since(began).Seconds(); got == total || at-received.last().seconds >= wanSampleEvery.Seconds() {
				received = append(received, progressPoint{at, float64(got)})
				r.Tell.Tell("TCP with BBR", float64(got)/1e6, float64(total)/1e6, "MB")
			}
		}
		return nil
	})
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return &Goodput{received.sustainedMbit(float64(total)), float64(total) / rig.BytesPerMbit / received.last().seconds}, nil
}

// useBBR selects BBR for a listener; the connections that it accepts inherit it.
func useBBR(_, _ string, c syscall.RawConn) error {
	var set error
	err := c.Control(func(fd uintptr) { set = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, "bbr") })
	return errors.Join(err, set)
}

const (
	urgentApp    = "urgent"
	urgentRounds = 3 // rounds on idle links, and the maximum during the bulk transfer
)

// UrgentResult compares small deployments of the highest priority on idle links and beside the bulk transfer.
type UrgentResult struct {
	Ratio   float64   `json:"ratio"` // of the medians
	AloneS  []float64 `json:"alone_s"`
	BesideS []float64 `json:"beside_s"`
}

// urgentRun holds a new artifact for each urgent deployment to come.
type urgentRun struct {
	UrgentResult
	artifacts []starling.Digest
}

// prepareUrgent pushes the artifacts and measures on idle links, after one deployment that opens the connections.
func (r *wanRun) prepareUrgent(ctx context.Context) (*urgentRun, error) {
	if err := rig.ApplyApp(ctx, r.api, starling.App{Name: urgentApp}); err != nil {
		return nil, err
	}
	u := &urgentRun{}
	for i := range uint64(1 + 2*urgentRounds) {
		a, err := rig.PushRandom(ctx, r.api, r.world.Dir, r.UrgentBytes, r.Seed+1+i, artifact.Packing{}, nil)
		if err != nil {
			return nil, err
		}
		u.artifacts = append(u.artifacts, a.Digest)
	}
	for i := range 1 + urgentRounds {
		r.Tell.Tell("urgent deployments alone", float64(i), 1+urgentRounds, "deployments")
		took, err := r.deployUrgent(ctx, u)
		if err != nil {
			return nil, err
		}
		if i > 0 {
			u.AloneS = append(u.AloneS, took)
		}
	}
	return u, nil
}

func (r *wanRun) deployUrgent(ctx context.Context, u *urgentRun) (seconds float64, err error) {
	d, err := rig.Deploy(ctx, r.api, starling.Submission{App: urgentApp, Artifact: u.artifacts[0], Priority: starling.MaxPriority}, distribute.PollEvery)
	if err != nil {
		return 0, err
	}
	u.artifacts = u.artifacts[1:]
	return d.EndedAt.Sub(d.CreatedAt).Round(time.Millisecond).Seconds(), r.checkSucceeded(d)
}

// urgentBeside starts urgent deployments, one after the other, while 20% to 70% of the transfer has arrived.
func (t *wanTransfer) urgentBeside(ctx context.Context) error {
	if !t.await(ctx, func() bool { return t.arrived() >= 0.2 }) {
		return cmp.Or(ctx.Err(), fmt.Errorf("--urgent: %w", errTransferTooShort))
	}
	u := t.urgent
	for len(u.artifacts) > 0 && t.arrived() < 0.7 && !t.placed.Load() {
		took, err := t.deployUrgent(ctx, u)
		if err != nil {
			return err
		}
		u.BesideS = append(u.BesideS, took)
	}
	if len(u.BesideS) == 0 {
		return fmt.Errorf("--urgent: %w", errTransferTooShort)
	}
	u.Ratio = rig.Median(u.BesideS) / rig.Median(u.AloneS)
	return nil
}
