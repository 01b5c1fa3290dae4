package native

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/fault"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// members are processes that are handled together.
type members []*member

// all calls do for each member concurrently and returns the first error, which also cancels the other calls.
func (ms members) all(ctx context.Context, do func(context.Context, *member) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first error
	var once sync.Once
	var wg sync.WaitGroup
	for _, m := range ms {
		wg.Go(func() {
			if err := fault.Safely(func() error { return do(ctx, m) }); err != nil {
				once.Do(func() { first = driver.OfPart(m.part.Name, err) })
				cancel()
			}
		})
	}
	wg.Wait()
	return first
}

// each calls do for each member concurrently. A panic in do is raised again in the caller.
func (ms members) each(do func(*member)) {
	if bug := ms.all(context.Background(), func(_ context.Context, m *member) error { do(m); return nil }); bug != nil {
		panic(bug)
	}
}

func (ms members) where(keep func(*member) bool) members {
	return slices.DeleteFunc(slices.Clone(ms), func(m *member) bool { return !keep(m) })
}

func (ms members) parts() []driver.Part {
	var all []driver.Part
	for _, m := range ms {
		all = append(all, m.part)
	}
	return all
}

func (ms members) pids() []int {
	var all []int
	for _, m := range ms {
		if p := m.runs.Load(); p != nil {
			all = append(all, p.Pids()...)
		}
	}
	return all
}

func (ms members) trees() []uint64 {
	var all []uint64
	for _, m := range ms {
		if p := m.runs.Load(); p != nil {
			all = append(all, p.Tree.TreeID)
		}
	}
	return all
}

// AwaitTrial implements driver.Instance.
func (ms members) AwaitTrial(ctx context.Context) error {
	return ms.all(ctx, func(ctx context.Context, m *member) error { return m.AwaitTrial(ctx) })
}

// Keep implements driver.Instance.
func (ms members) Keep() error {
	return ms.all(context.Background(), func(_ context.Context, m *member) error { return m.Keep() })
}

// AwaitUp implements driver.Instance.
func (ms members) AwaitUp(ctx context.Context) error {
	return ms.all(ctx, func(ctx context.Context, m *member) error { return m.AwaitUp(ctx) })
}

// group is a running release. It implements driver.Instance.
type group struct {
	members
	driver *Driver
}

// start starts parts and adds them to the group. After an error the group has those that did start.
func (g *group) start(spec *driver.Spec, parts []driver.Part, how startOptions) error {
	defer func() {
		slices.SortFunc(g.members, func(a, b *member) int { return strings.Compare(a.part.Name, b.part.Name) })
	}()
	for _, p := range parts {
		m, err := g.driver.startMember(spec, p, how)
		if err != nil {
			return driver.OfPart(p.Name, err)
		}
		g.members = append(g.members, m)
	}
	return nil
}

// Conditions implements driver.Instance.
func (g *group) Conditions() driver.Conditions { return slices.Clone(g.members) }

// Status implements driver.Conditions.
func (ms members) Status() (driver.Condition, string) {
	now, problem := ms.Problem()
	return now, problem.String()
}

// Problem implements driver.Conditions. Remarks of healthier members are left out.
func (ms members) Problem() (driver.Condition, starling.Failure) {
	rank := func(c driver.Condition) int {
		return slices.Index([]driver.Condition{driver.Up, driver.Down, driver.Ended}, c)
	}
	worst := driver.Up
	var all starling.Failure
	for _, m := range ms {
		now, problem := m.Problem()
		if rank(now) > rank(worst) {
			worst, all = now, starling.Failure{}
		}
		if now == worst {
			problem.Summary = driver.PartText(m.part.Name, problem.Summary)
			all = all.Join("; ", problem)
		}
	}
	return worst, all
}

// Cause implements driver.Conditions. It is the first code among the reasons that Status joins.
func (ms members) Cause() starling.Cause {
	worst, _ := ms.Status()
	for _, m := range ms {
		if now, _ := m.Status(); now == worst {
			if cause := m.Cause(); cause != "" {
				return cause
			}
		}
	}
	return ""
}

// PartCondition implements driver.Conditions.
func (ms members) PartCondition(name string) driver.Condition {
	status := ms.Status
	if i := slices.IndexFunc(ms, func(m *member) bool { return m.part.Name == name }); i >= 0 {
		status = ms[i].Status
	}
	now, _ := status()
	return now
}

// PartRecovers implements driver.Conditions.
func (ms members) PartRecovers(name string) bool {
	return slices.ContainsFunc(ms, func(m *member) bool { return m.part.Name == name && m.Recovers(m.check) })
}

// UID implements driver.Instance.
func (g *group) UID() int {
	for _, m := range g.where((*member).running) {
		if uid, ok := proc.UserOf(m.runs.Load().Pid); ok {
			return uid
		}
	}
	return -1
}

// Drain implements driver.Instance.
func (g *group) Drain(ctx context.Context, running *starling.DeploySpec) {
	g.each(func(m *member) { m.retire(true) })
	g.driver.standby.close(func(uint16) bool { return true })
	g.driver.proxies.leave()
	g.where(func(m *member) bool { return m.private != nil || m.running() }).each(func(m *member) {
		g.driver.drainForGood(ctx, m.runs.Load(), m.private, m.listens, specOfPart(running, m.part.Name))
	})
}

// Stop implements driver.Instance.
func (g *group) Stop() {
	g.each(func(m *member) { m.retire(true) })
	g.driver.ClosePorts()
	g.stopProcesses()
}

func (g *group) stopProcesses() {
	g.driver.proxies.swap(g.members, nil)
	g.each(func(m *member) { m.Stop() })
}

// StopFor implements driver.Instance.
func (g *group) StopFor(ctx context.Context, running, next *starling.DeploySpec) {
	if next == nil || !next.Supervised() {
		g.Drain(ctx, running)
		g.Stop()
		return
	}
	g.driver.stopFor(ctx, g.members, running, next)
}

// Leave implements driver.Instance.
func (g *group) Leave() {
	g.each(func(m *member) { m.Leave() })
	g.driver.Leave()
}
