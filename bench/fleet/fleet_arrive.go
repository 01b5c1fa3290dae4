package fleet

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/transport"
)

// How the fleet comes and goes.
const (
	enrolInFlight    = 128 // machines that enrol at one time
	registerInFlight = 64
	rackMachines     = 40
	fleetZones       = 3
	comeAgain        = 250 * time.Millisecond // least pause after an attempt in vain; doubled each time
	comeAgainMost    = 10 * time.Second
	maxAttempts      = 40
	churnOver        = 20 * time.Second // over which machines end
	churnPause       = 20 * time.Second // until one starts again: its cell has found out
	askLeaderEvery   = 50 * time.Millisecond
)

// robotNode is the node of the i-th machine. Servers may call its address, so that is on the loopback, at the discard port.
func (f *fleet) robotNode(i int) starling.Node {
	n := starling.Node{
		Name: fmt.Sprintf("m%06d", i), Region: f.region, Zone: string(rune('a' + i/rackMachines%fleetZones)), Rack: fmt.Sprintf("r%d", i/rackMachines),
		Roles: []starling.Role{starling.RoleMachine}, Addr: fmt.Sprintf("127.%d.%d.%d:9", 1+i>>16, i>>8&255, i&255), Alive: true,
	}
	if f.cfg.Apps > 0 {
		n.Zone, n.Tags = "simulated-"+n.Zone, map[string]string{"pool": fmt.Sprint("p", i%f.pools())}
	}
	return n
}

// arrive has all machines come.
func (f *fleet) arrive(ctx context.Context, api *client.Client) error {
	before, err := f.use(ctx)
	if err != nil {
		return err
	}
	e, arriving := &f.res.Enrol, f.cfg.Machines-f.pioneers()
	enrolled := min(f.cfg.Enrol, arriving)
	e.enrolLatency = rig.NewLatencies()
	began := time.Now()
	if err := f.enrolAll(ctx, enrolled); err != nil {
		return err
	}
	e.Enrolled, e.EnrolledS, e.MS = enrolled, time.Since(began).Seconds(), rig.QuantileMS(e.enrolLatency)
	f.res.histograms = append(f.res.histograms, rig.Latencies{Title: "from a machine's first attempt to enrol to its place", H: e.enrolLatency})
	began = time.Now()
	if err := f.registerAll(ctx, enrolled, arriving); err != nil {
		return err
	}
	e.Registered, e.RegisteredS = arriving-enrolled, time.Since(began).Seconds()
	if e.WholeS, err = f.whole(ctx, api); err != nil {
		return err
	}
	after, err := f.use(ctx)
	if err != nil {
		return err
	}
	e.RaftEntries, e.RSSMBMax = after.index-before.index, after.rssMB
	e.CPUS, _ = after.cpuSince(&before)
	return nil
}

// registerAll starts a range of machines through the shared connections.
func (f *fleet) registerAll(ctx context.Context, from, to int) error {
	g, registering := errgroup.WithContext(ctx)
	g.SetLimit(registerInFlight)
	var done atomic.Int64
	for i := from; i < to; i++ {
		g.Go(func() error {
			if err := f.join(registering, f.robotNode(i)); err != nil {
				return err
			}
			f.cfg.Tell.Tell("registering", float64(done.Add(1)), float64(to-from), "machines")
			return nil
		})
	}
	return g.Wait()
}

// enrolAll has n machines start at once, as far as this computer can play them.
func (f *fleet) enrolAll(ctx context.Context, n int) error {
	next := make(chan int)
	g, ctx := errgroup.WithContext(ctx)
	var mu sync.Mutex
	done := 0
	for range min(n, enrolInFlight) {
		g.Go(func() (err error) {
			d, err := transport.NewEnrolDialer("127.0.0.1", nil)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, d.Close()) }()
			for i := range next {
				began := time.Now()
				node := f.robotNode(i)
				t, busy, unanswered, err := f.tryEnrol(ctx, d, &node)
				if err != nil {
					return err
				}
				f.start(node, t)
				mu.Lock()
				done++
				f.res.Enrol.Busy += busy
				f.res.Enrol.Unanswered += unanswered
				f.note(rig.Record(f.res.Enrol.enrolLatency, time.Since(began)))
				f.cfg.Tell.Tell("enrolling", float64(done), float64(n), "machines")
				mu.Unlock()
			}
			return nil
		})
	}
	g.Go(func() error {
		defer close(next)
		for i := range n {
			select {
			case next <- i:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return nil
	})
	return g.Wait()
}

// tryEnrol tries until the machine is in, with back-off.
func (f *fleet) tryEnrol(ctx context.Context, d *transport.EnrolDialer, n *starling.Node) (t *rpc.Ticket, busy, unanswered int, err error) {
	csr, err := newCSR() // one for all attempts: an answer may be lost
	if err != nil {
		return nil, 0, 0, err
	}
	pause := comeAgain
	for try := range maxAttempts {
		t, err = f.enrol(ctx, d, f.addrs[(rand.IntN(len(f.addrs))+try)%len(f.addrs)], n, csr)
		if err == nil {
			return t, busy, unanswered, nil
		}
		wait := pause/2 + rand.N(pause)
		var full *starling.BusyError
		switch {
		case ctx.Err() != nil:
			return nil, busy, unanswered, ctx.Err()
		case errors.As(err, &full):
			busy++
			wait = max(wait, full.After)
		case errors.Is(err, starling.ErrUnavailable):
			unanswered++
		default:
			return nil, busy, unanswered, err
		}
		if err := retry.Sleep(ctx, wait); err != nil {
			return nil, busy, unanswered, err
		}
		pause = min(2*pause, comeAgainMost)
	}
	return nil, busy, unanswered, fmt.Errorf("%s: %d attempts in vain: %w", n.Name, maxAttempts, err)
}

// place registers a machine, at the next leader if that is another one.
func (f *fleet) place(ctx context.Context, n *starling.Node) (t *rpc.Ticket, err error) {
	pause := comeAgain
	for range maxAttempts {
		if t, err = f.register(ctx, n); err == nil || ctx.Err() != nil || starling.IsInvalid(err) || errors.Is(err, starling.ErrForbidden) {
			return t, err
		}
		f.cfg.Tell.Tell("registering: "+err.Error(), 0, 0, "")
		if err := retry.Sleep(ctx, pause/2+rand.N(pause)); err != nil {
			return nil, err
		}
		if err := f.findLeader(ctx); err != nil && !errors.Is(err, starling.ErrUnavailable) {
			return nil, err
		}
		pause = min(2*pause, comeAgainMost)
	}
	return nil, fmt.Errorf("%s: %d attempts in vain: %w", n.Name, maxAttempts, err)
}

// join registers a machine and starts it.
func (f *fleet) join(ctx context.Context, n starling.Node) error {
	t, err := f.place(ctx, &n)
	if err == nil {
		f.start(n, t)
	}
	return err
}

// start begins a machine's life in its cell.
func (f *fleet) start(n starling.Node, t *rpc.Ticket) {
	n.Tags = t.Tags
	c := f.cell(t.Cell)
	c.post(f.ctx, func() { c.enter(&robot{node: n, brain: cell.NewBrain(n, rand.Uint64(), nil)}, t) })
}

// move has a machine register again, and enter the cell that it is told.
func (f *fleet) move(from *fleetCell, r *robot) {
	t, err := f.place(f.ctx, &r.node)
	if err != nil {
		return // the run has ended
	}
	from.post(f.ctx, func() {
		if from.robots[r.node.Name] != r {
			return
		}
		to := f.cell(t.Cell)
		if to == from {
			from.enter(r, t)
			return
		}
		from.leave(r)
		f.mu.Lock()
		f.homes[r] = to
		f.mu.Unlock()
		f.work.Go(func() { to.post(f.ctx, func() { to.enter(r, t) }) })
	})
}

// forward passes on what was under way for a machine when it moved.
func (f *fleet) forward(from *fleetCell, r *robot, ev cell.Event) {
	f.mu.Lock()
	to := f.homes[r]
	f.mu.Unlock()
	if to != nil && to != from {
		f.work.Go(func() { to.post(f.ctx, func() { to.step(r, ev) }) })
	}
}

// leave takes a robot out of the pool, in good order.
func (c *fleetCell) leave(r *robot) {
	c.retire(r)
	delete(c.robots, r.node.Name)
	delete(c.words, r.node.Name)
	c.nodes = slices.DeleteFunc(c.nodes, func(n starling.Node) bool { return n.Name == r.node.Name })
	r.tick = time.Time{}
	c.stale = true
}
