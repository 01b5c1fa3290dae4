package agent

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/starlingdeploy/starling/agent/fault"
)

// crew keeps the parts of a release running, each by a service of its own. It is well if all of them are.
type crew struct {
	members []*member
}

type member struct {
	runPart
	*service
}

// all calls do for each member at the same time, and returns the first error. The others learn of it by the end of their context.
func (c *crew) all(ctx context.Context, do func(context.Context, *member) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first error
	var once sync.Once
	var wg sync.WaitGroup
	for _, m := range c.members {
		wg.Go(func() {
			if err := fault.Safely(func() error { return do(ctx, m) }); err != nil {
				once.Do(func() { first = ofPart(m.name, err) })
				cancel()
			}
		})
	}
	wg.Wait()
	return first
}

// each calls do for each member at the same time.
func (c *crew) each(do func(*member)) {
	if bug := c.all(context.Background(), func(_ context.Context, m *member) error { do(m); return nil }); bug != nil {
		panic(bug) // as if it had been met here
	}
}

func (c *crew) awaitTrial(ctx context.Context) error {
	return c.all(ctx, func(ctx context.Context, m *member) error { return m.awaitTrial(ctx) })
}

func (c *crew) keep() error {
	return c.all(context.Background(), func(_ context.Context, m *member) error { return m.keep() })
}

func (c *crew) awaitUp(ctx context.Context) error {
	return c.all(ctx, func(ctx context.Context, m *member) error { return m.awaitUp(ctx) })
}

func (c *crew) stop() { c.each(func(m *member) { m.stop() }) }

func (c *crew) leave() { c.each(func(m *member) { m.leave() }) }

// status is that of the member that does worst. What there is to say of those that do better is left out.
func (c *crew) status() (condition, string) {
	worst := up
	var said []string
	for _, m := range c.members {
		now, text := m.service.status()
		if badness(now) > badness(worst) {
			worst, said = now, nil
		}
		if now == worst && text != "" {
			said = append(said, partText(m.name, text))
		}
	}
	return worst, strings.Join(said, "; ")
}

func badness(c condition) int { return slices.Index([]condition{up, down, ended}, c) }

// running lists the members that run just now.
func (c *crew) running() []*member {
	return slices.DeleteFunc(slices.Clone(c.members), func(m *member) bool {
		p := m.runs.Load()
		return p == nil || p.Ended()
	})
}

// pack returns the members' present processes.
func (c *crew) pack() pack {
	var out pack
	for _, m := range c.members {
		out = append(out, m.runs.Load())
	}
	return out
}

// trees lists the trees of the members' present processes.
func (c *crew) trees() []uint64 {
	var out []uint64
	for _, p := range c.pack() {
		if p != nil {
			out = append(out, p.Tree.TreeID)
		}
	}
	return out
}

// porches are where connections wait for the next release.
type porches []*porch

// stopForNext stops a release, if there is one. Connections wait for the next, for a while: see porch.hold.
func stopForNext(ctx context.Context, was standing) porches {
	c, ok := was.svc.(*crew)
	if !ok {
		if was.svc != nil {
			was.svc.stop()
		}
		return nil
	}
	var mu sync.Mutex
	var out porches
	c.each(func(m *member) {
		if w := m.stopForNext(ctx, was.goal != nil); w != nil {
			mu.Lock()
			defer mu.Unlock()
			out = append(out, w)
		}
	})
	return out
}

// stopForNext stops one part. With gently it ends first what it has under way.
func (m *member) stopForNext(ctx context.Context, gently bool) *porch {
	if p := m.runs.Load(); gently && p != nil && m.porch != nil && m.porch.gather() {
		within := soonDrained // people wait
		if d := m.goal.Deploy.Drain; d != 0 {
			within = d.D()
		}
		retireOf(p, ctx, m.porch.ports, &m.goal.Deploy, within, true)
	}
	return m.release()
}

// take returns the porch at some ports, and leaves it out from now on.
func (w *porches) take(ports []uint16) *porch {
	i := slices.IndexFunc(*w, func(one *porch) bool {
		return slices.ContainsFunc(one.ports, func(port uint16) bool { return slices.Contains(ports, port) })
	})
	if i < 0 {
		return nil
	}
	found := (*w)[i]
	*w = slices.Delete(slices.Clone(*w), i, i+1)
	return found
}

func (w porches) close() {
	for _, one := range w {
		one.close()
	}
}

// startCrew starts the parts of a release. Where one cannot be started, none is.
func (o *operator) startCrew(parts []runPart, how startOptions) (*crew, error) {
	c := &crew{}
	for _, p := range parts {
		m, err := o.startPart(p, how, how.waiting.take(p.ports()))
		if err != nil {
			c.stop()
			return nil, err
		}
		c.members = append(c.members, m)
	}
	how.waiting.close() // nobody will come there
	return c, nil
}
