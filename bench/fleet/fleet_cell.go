package fleet

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/bench/rig/vclock"
	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/goaldiff"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// What the pools of a simulated fleet take, as Serf does in a cell of a real one.
const (
	gossipDetects  = 14 * time.Second       // from a death until the pool knows: membership.ProfileCell
	gossipSettles  = 500 * time.Millisecond // between two looks at a pool that changes
	hopWithin      = 2 * time.Millisecond   // a call of another member of the cell
	fleetQueue     = 4096                   // things that wait for a cell's goroutine
	stagesWithin   = time.Second            // a machine of the fleet after it hears of a goal
	activatesAfter = 500 * time.Millisecond // and then
)

// robot is one machine of a simulated fleet: the brain of a real one, without disk, swarm and
// processes. The goroutine of its cell owns it.
type robot struct {
	node  starling.Node
	brain *cell.Brain
	in    *fleetCell
	feed  *rpc.Feed // that its brain has
	tick  time.Time // that is in the cell's timers; zero: none
	done  map[string]stageDone
	told  *watch     // the last that it counted in
	wire  *robotWire // its own connections to the servers; nil: none yet
}

// stageDone is how far a robot is with an app.
type stageDone struct {
	generation starling.Generation
	state      starling.MachineState
}

// fleetCell is one cell of a fleet: its pool and its members. One goroutine, run, owns it.
type fleetCell struct {
	f      *fleet
	name   string
	in     chan func()
	began  time.Time
	timers vclock.Queue // times count from began
	robots map[string]*robot
	nodes  []starling.Node // sorted by name; the present view's are others
	words  map[string]cell.Word
	left   map[string]bool // members that announced their shutdown
	view   *cell.View
	stale  bool
	lookAt time.Time
	heard  uint64
	relays []string
	rng    *rand.Rand

	changes map[[2]*rpc.Feed]changedGoals // between two feeds
}

func newFleetCell(f *fleet, name string) *fleetCell {
	c := &fleetCell{f: f, name: name, began: time.Now(), in: make(chan func(), fleetQueue), robots: map[string]*robot{}, words: map[string]cell.Word{}, left: map[string]bool{}, rng: rand.New(rand.NewPCG(rand.Uint64(), 0))}
	c.view = cell.NewView(name, nil, nil, nil)
	return c
}

// post has the cell's goroutine do something.
func (c *fleetCell) post(ctx context.Context, do func()) {
	select {
	case c.in <- do:
	case <-ctx.Done():
	}
}

// run is the cell's goroutine, until ctx ends.
func (c *fleetCell) run(ctx context.Context) {
	wake := time.NewTimer(time.Hour)
	defer wake.Stop()
	for ctx.Err() == nil {
		now := time.Now()
		c.runTimers(now.Sub(c.began))
		if c.stale && !now.Before(c.lookAt) {
			c.look(now)
		}
		next := time.Hour
		if at, ok := c.timers.Earliest(); ok {
			next = at - time.Since(c.began)
		}
		if c.stale {
			next = min(next, time.Until(c.lookAt))
		}
		wake.Reset(max(0, next))
		select {
		case do := <-c.in:
			do()
			for range len(c.in) {
				(<-c.in)()
			}
		case <-wake.C:
		case <-ctx.Done():
		}
	}
}

// runTimers does what is due.
func (c *fleetCell) runTimers(now time.Duration) {
	for e, due := c.timers.Next(now); due; e, due = c.timers.Next(now) {
		c.timers.Now = 0 // otherwise the queue would postpone timers that are already late, and hide that
		c.f.behind(now - e.At)
		e.Do()
	}
}

func (c *fleetCell) after(d time.Duration, do func()) {
	c.timers.At(time.Since(c.began)+d, do)
}

// look shows all members what the pool has become.
func (c *fleetCell) look(now time.Time) {
	c.stale, c.lookAt = false, now.Add(gossipSettles)
	before := c.relays
	c.view = cell.NewView(c.name, slices.Clone(c.nodes), maps.Clone(c.words), nil).WithLeft(slices.Sorted(maps.Keys(c.left)))
	c.relays = c.view.Relays()
	for _, r := range c.robots {
		c.step(r, cell.Viewed{View: c.view})
	}
	for _, name := range before {
		if r := c.robots[name]; r != nil {
			c.unwire(r)
		}
	}
}

// unwire gives up the connections of a robot that is no relay.
func (c *fleetCell) unwire(r *robot) {
	if c.robots[r.node.Name] == r && !slices.Contains(c.relays, r.node.Name) {
		c.retire(r)
	}
}

// retire closes a robot's connections once its last poll has ended.
func (c *fleetCell) retire(r *robot) {
	wire := r.wire
	if wire == nil {
		return
	}
	r.wire = nil
	wire.retired.Store(true)
	c.f.work.Go(func() { wire.retire(c.f.ctx) })
}

// enter has a robot join the cell.
func (c *fleetCell) enter(r *robot, t *rpc.Ticket) {
	r.in = c
	c.robots[r.node.Name] = r
	c.setNode(r.node)
	c.stale = true
	place := cell.Place{Cell: t.Cell, Version: t.Version, KeyEpoch: t.KeyEpoch, Gossip: r.node.Addr, Servers: t.Servers}
	if len(place.Servers) == 0 { // the region does not know its servers yet; machines have some by configuration
		place.Servers = c.f.addrs
	}
	c.step(r, cell.Placed{Place: place, View: c.view})
	if len(c.robots) == 1 { // the next members have joined this one, so they see it
		c.look(time.Now())
	}
}

func (c *fleetCell) setNode(n starling.Node) {
	i, ok := slices.BinarySearchFunc(c.nodes, n.Name, func(n starling.Node, name string) int { return cmp.Compare(n.Name, name) })
	if ok {
		c.nodes[i] = n
	} else {
		c.nodes = slices.Insert(c.nodes, i, n)
	}
	c.stale = true
}

// stop ends a robot without a word. The pool finds out.
func (c *fleetCell) stop(name string) *robot {
	r := c.robots[name]
	if r == nil {
		return nil
	}
	delete(c.robots, name)
	if r.wire != nil {
		wire := r.wire
		c.f.work.Go(wire.close)
	}
	c.after(gossipDetects, func() {
		if c.robots[name] == nil {
			n := r.node
			n.Alive = false
			c.setNode(n)
			delete(c.words, name)
		}
	})
	return r
}

// step tells a robot's brain, and does what it wants.
func (c *fleetCell) step(r *robot, ev cell.Event) {
	if c.robots[r.node.Name] != r { // it has stopped, or moved
		c.f.forward(c, r, ev)
		return
	}
	for _, e := range r.brain.Step(time.Now(), ev) {
		c.perform(r, e)
	}
	c.schedule(r)
}

func (c *fleetCell) schedule(r *robot) {
	next := r.brain.Next()
	if next.IsZero() || !r.tick.IsZero() && !next.Before(r.tick) {
		return
	}
	r.tick = next
	c.timers.At(next.Sub(c.began), func() {
		if r.tick.Equal(next) {
			r.tick = time.Time{}
			c.step(r, cell.Tick{})
		}
	})
}

func (c *fleetCell) perform(r *robot, e cell.Effect) {
	switch e := e.(type) {
	case cell.Accepted:
		c.accepted(r, e)
		r.feed = e.Feed
	case cell.Announce:
		c.announce(r, e.Index)
	case cell.Offer:
		c.f.asks.Add(1)
		c.after(rand.N(hopWithin), func() {
			if to := c.robots[e.To.Name]; to != nil {
				c.step(to, cell.Offered{By: r.node.Name, Index: e.Have.Index})
			}
		})
	case cell.Say:
		c.after(gossipSaid, func() { c.words[r.node.Name] = e.Word; c.stale = true })
	case cell.Moved:
		c.f.work.Go(func() { c.f.move(c, r) })
	case cell.PollServer:
		if !e.Wait {
			c.f.direct.Add(1)
		}
		wire, base := c.wire(r), cmp.Or(r.feed, noFeed).Log
		c.f.work.Go(func() {
			ev := wire.poll(c.f.ctx, e, base)
			c.post(c.f.ctx, func() {
				c.step(r, ev)
				c.unwire(r)
			})
		})
	case cell.SendCell:
		wire := c.wire(r)
		c.f.work.Go(func() {
			ev := wire.report(c.f.ctx, e)
			c.post(c.f.ctx, func() { c.step(r, ev) })
		})
	case cell.AskPeer:
		c.after(rand.N(hopWithin), func() { c.step(r, c.ask(r, e)) })
	case cell.SendReports:
		c.after(rand.N(hopWithin), func() { c.step(r, c.take(r, e)) })
	case cell.PullReports:
		c.after(rand.N(hopWithin), func() { c.step(r, c.pull(r, e)) })
	case cell.RotateKey:
		c.after(time.Second, func() { c.step(r, cell.Rotated{Epoch: e.Epoch}) })
	case cell.Join: // all of a pool see each other
	}
}

func (c *fleetCell) wire(r *robot) *robotWire {
	if r.wire == nil {
		r.wire = newRobotWire(c.f, r.node)
	}
	return r.wire
}

var errRobotGone = fmt.Errorf("the machine does not answer: %w", starling.ErrUnavailable)

// ask has another member answer.
func (c *fleetCell) ask(r *robot, e cell.AskPeer) cell.Event {
	peer := c.robots[e.Peer.Name]
	c.f.asks.Add(1)
	if peer == nil {
		return cell.PeerSaid{Err: errRobotGone, Offered: e.Offered}
	}
	response, newer := peer.brain.Answer(r.node.Name, e.Have)
	return cell.PeerSaid{Response: response, Feed: newer, Offered: e.Offered} // a relay has verified it
}

// take has the speaker take a member's reports.
func (c *fleetCell) take(r *robot, e cell.SendReports) cell.Event {
	c.f.posts.Add(1)
	speaker := c.robots[e.To.Name]
	if speaker == nil {
		return cell.ReportsTaken{Sent: e, Err: errRobotGone}
	}
	res, err := speaker.brain.Take(time.Now(), r.node.Name, e.Seq, e.Reports)
	c.step(speaker, cell.Tick{}) // it may be time to speak
	return cell.ReportsTaken{Sent: e, Response: res, Err: err}
}

// pull has a member answer the speaker's request for reports.
func (c *fleetCell) pull(speaker *robot, e cell.PullReports) cell.Event {
	c.f.posts.Add(1)
	member := c.robots[e.From.Name]
	if member == nil {
		return cell.ReportsPulled{Sent: e, Err: errRobotGone}
	}
	res, err := member.brain.AnswerPull(time.Now(), speaker.node.Name, e.Apps)
	return cell.ReportsPulled{Sent: e, Response: res, Err: err}
}

var noFeed = new(rpc.Feed)

// changedGoals holds goals by the pool that they select, which is empty for those that name none.
type changedGoals map[string][]selectedGoal

type selectedGoal struct {
	goal     *starling.Goal
	selector starling.Selector
}

// changed returns the goals that differ between two feeds, which the cell's members ask for one after the other.
func (c *fleetCell) changed(old, next *rpc.Feed) changedGoals {
	key := [2]*rpc.Feed{old, next}
	if known := c.changes[key]; known != nil {
		return known
	}
	if c.changes == nil || len(c.changes) >= maxVerified {
		c.changes = map[[2]*rpc.Feed]changedGoals{}
	}
	out := changedGoals{}
	goals, _ := goaldiff.Between(old.Goals, next.Goals)
	for _, g := range goals {
		sel, err := starling.StoredSelector(g.Deploy.Targets)
		c.f.note(err)
		_, pool, _ := strings.Cut(g.Deploy.Targets, "pool == ")
		pool, _, _ = strings.Cut(pool, " ")
		out[pool] = append(out[pool], selectedGoal{g, sel})
	}
	c.changes[key] = out
	return out
}

// accepted has a robot do what the goals say, as a machine does that needs no time to fetch.
func (c *fleetCell) accepted(r *robot, e cell.Accepted) {
	changed := c.changed(cmp.Or(r.feed, noFeed), e.Feed)
	goals := changed[""]
	if pool := r.node.Tags["pool"]; pool != "" {
		goals = slices.Concat(goals, changed[pool])
	}
	for _, one := range goals {
		g := one.goal
		if !one.selector.Matches(&r.node) {
			continue
		}
		c.f.told(r, g)
		at := r.done[g.App]
		if at.generation != g.Generation {
			at = stageDone{generation: g.Generation}
			if !appstate.Due(g, &r.node, false) { // otherwise this report could follow the next one
				c.reach(r, g, starling.MachineStaged, rand.N(stagesWithin))
			}
		}
		if at.state != starling.MachineHealthy && appstate.Due(g, &r.node, false) {
			at.state = starling.MachineHealthy
			c.reach(r, g, starling.MachineHealthy, stagesWithin+rand.N(activatesAfter))
		}
		if r.done == nil {
			r.done = map[string]stageDone{}
		}
		r.done[g.App] = at
	}
}

func (c *fleetCell) reach(r *robot, g *starling.Goal, state starling.MachineState, d time.Duration) {
	if c.f.instant.Load() {
		d = 0
	}
	report := starling.MachineReport{
		Node: r.node.Name, App: g.App, Generation: g.Generation, State: state, ChunksDone: 1, ChunksTotal: 1, FetchMS: max(1, d.Milliseconds()),
		RankLimits: true,
	}
	if state == starling.MachineHealthy {
		report.Running, report.RunningDeployment = g.Artifact, g.Deployment
	}
	if !c.f.broken.amend(&report, c.f.cfg.Broken) {
		return
	}
	c.after(d, func() {
		if r.done[g.App].generation == g.Generation { // else it is at work on a newer one
			c.step(r, cell.Reported{Reports: []starling.MachineReport{report}})
		}
	})
}
