package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/retry"
)

// errAlone says that a release cannot take over from the one before while that runs.
var errAlone = errors.New("the release before has to end first")

// shift is under way between a release that runs and the next one, which comes up beside it.
type shift struct {
	o      *operator
	before *crew
	was    *starling.Goal // that before runs
	stays  crew           // of before: those that run until the next release has taken over
	beside crew           // of the next release: those that run beside them
	turns  map[*member]*handover
	after  []*relief // of parts that must not run twice
}

// relief is between a part of the release before and one of the next that must not run beside it.
type relief struct {
	before *member // nil: the part is new
	next   *member // nil: it has not started
	porch  *porch  // where connections wait, while neither is there
}

// beginShift returns a shift to a release of some parts; nil: the one before has to end first.
func (o *operator) beginShift(parts []runPart, was standing) (s *shift, beside, after []runPart) {
	before, ok := was.svc.(*crew)
	if !ok || o.keeper == nil || !parts[0].goal.Deploy.Supervised() {
		return nil, nil, nil
	}
	for _, p := range parts {
		switch {
		case !p.goal.Deploy.Alone:
			beside = append(beside, p)
		case before.named("") != nil: // which does what this part does now, and more
			return nil, nil, nil
		default:
			after = append(after, p)
		}
	}
	running := before.running()
	if len(beside) == 0 || len(running) == 0 || slices.ContainsFunc(running, func(m *member) bool { return m.runs.Load().Keeper == nil }) {
		return nil, nil, nil
	}
	s = &shift{o: o, before: before, was: was.goal, turns: map[*member]*handover{}}
	for _, m := range before.members {
		if !slices.ContainsFunc(after, func(p runPart) bool { return p.name == m.name }) {
			s.stays.members = append(s.stays.members, m)
		}
	}
	return s, beside, after
}

// named returns the member that runs a part; nil: there is none.
func (c *crew) named(name string) *member {
	if i := slices.IndexFunc(c.members, func(m *member) bool { return m.name == name }); i >= 0 {
		return c.members[i]
	}
	return nil
}

// takeOver brings goal's release up beside the one that runs, gives it the connections, and stops that one. Until the new
// one is well nothing is taken from the old one, which stays if it does not come to that; parts that must not run twice wait until
// all others are well. errAlone: this is no way for the app, and nothing was done.
func (o *operator) takeOver(life, ctx context.Context, goal *starling.Goal, parts []runPart, was standing, tree uint64, users succession) (keeper, error) {
	s, beside, after := o.beginShift(parts, was)
	if s == nil || was.goal.Artifact == goal.Artifact && !o.sound(ctx, goal) {
		return nil, errAlone
	}
	if users.change && o.dir.hasData() {
		o.log.Info("the release before has to end first: it runs as another user, and the data folder cannot be both's")
		return nil, errAlone
	}
	s.stays.each(func(m *member) {
		m.taking.Store(true) // no porch: it would get in between
		m.porch.close()      // where nobody waits, since the release is there
	})
	open, err := s.doors(beside)
	if err != nil {
		o.log.Info("the release before has to end first: it shares no port", "error", err)
		s.goOn()
		return nil, errAlone
	}
	err = s.bringUp(life, ctx, goal, beside, after, open, tree)
	if err == nil {
		return s.finish(life, tree), nil
	}
	backErr := s.undo(life)
	// Perhaps the release must not run twice, and the app file does not say so. Or it listens elsewhere, on purpose.
	if (errors.Is(err, proc.ErrExited) && s.untried(err) || errors.Is(err, errElsewhere)) && ctx.Err() == nil {
		o.log.Info("the release does not come up beside the one before, and is tried without that", "error", err)
		return nil, errAlone
	}
	if backErr != nil {
		err = fmt.Errorf("%w; and the release before: %w", err, backErr)
	}
	return nil, err
}

// doors begins a handover at the ports of each part that listens where the release before does. One that is a whole release has to, or
// nobody knows whether it can run twice.
func (s *shift) doors(parts []runPart) (map[string]*handover, error) {
	open := map[string]*handover{}
	var err error
	for _, p := range parts {
		var h *handover
		if h, err = beginHandover(s.before.pack(), p.ports()); h != nil {
			open[p.name] = h
		} else if err == nil && p.name == "" {
			err = errors.New("it listens nowhere")
		}
		if err != nil {
			break
		}
	}
	if err != nil {
		for _, h := range open {
			h.end()
		}
	}
	return open, err
}

// bringUp starts goal's release while another runs, and returns once it has taken over. After an error undo is due.
func (s *shift) bringUp(life, ctx context.Context, goal *starling.Goal, beside, after []runPart, open map[string]*handover, tree uint64) error {
	o := s.o
	defer func() {
		for _, h := range open { // of parts that have not started
			h.end()
		}
	}()
	if err := o.dir.switchTo(goal.Artifact); err != nil {
		return err
	}
	o.boundOutput(goal)
	treeOf := func(p *runPart) uint64 {
		if p.main {
			return tree
		}
		return 0
	}
	for _, p := range beside {
		how := startOptions{tree: treeOf(&p), beside: true}
		if open[p.name] != nil {
			how.rival = s.before.pack()
		}
		m, err := o.startPart(p, how, nil)
		if err != nil {
			return err
		}
		s.beside.members = append(s.beside.members, m)
		s.makeKnown(&crew{members: slices.Clone(s.beside.members)})
		if h := open[p.name]; h != nil {
			s.turns[m] = h
			delete(open, p.name)
		}
	}
	if err := s.beside.awaitTrial(ctx); err != nil {
		return err
	}
	for _, p := range after {
		if err := s.relieve(life, ctx, p, treeOf(&p)); err != nil {
			return err
		}
	}
	err := s.turn(ctx)
	if err == nil {
		err = s.next().keep()
	}
	if err == nil {
		err = o.hook(ctx, "post-hook", goal.Deploy.Hooks.Post, goal, mainOf(slices.Concat(beside, after)).env, tree)
	}
	if err != nil {
		for _, h := range s.turns {
			h.turnBack()
		}
		s.beside.each(func(m *member) {
			if h := s.turns[m]; h != nil {
				retireOf(m.runs.Load(), ctx, h.ports, &m.goal.Deploy, m.goal.Deploy.DrainOrDefault(), false)
			}
		})
	}
	return err
}

// makeKnown tells the health checks of the release before who else listens at its ports, so that it does not count as ill for that.
func (s *shift) makeKnown(next *crew) {
	for _, m := range s.before.members {
		if m.check != nil {
			m.check.next.Store(next)
		}
	}
}

// relieve ends a part of the release before and brings up that of the next one in its place. Connections wait meanwhile.
func (s *shift) relieve(life, ctx context.Context, p runPart, tree uint64) error {
	r := &relief{before: s.before.named(p.name)}
	s.after = append(s.after, r)
	if r.before != nil {
		r.porch = r.before.stopForNext(life, true)
	}
	m, err := s.o.startPart(p, startOptions{tree: tree}, r.porch)
	if err != nil {
		return err
	}
	r.next = m
	return ofPart(p.name, m.awaitTrial(ctx))
}

// turn gives the next release all new connections.
func (s *shift) turn(ctx context.Context) error {
	for _, m := range s.beside.members {
		if h := s.turns[m]; h != nil {
			if err := h.turnOnceItListens(ctx, m.service); err != nil {
				return ofPart(m.name, err)
			}
		}
	}
	return nil
}

// next returns all parts of the next release that have started.
func (s *shift) next() *crew {
	out := &crew{members: slices.Clone(s.beside.members)}
	for _, r := range s.after {
		if r.next != nil {
			out.members = append(out.members, r.next)
		}
	}
	slices.SortFunc(out.members, func(a, b *member) int { return cmp.Compare(a.name, b.name) })
	return out
}

// finish ends the release before, once that has ended what it has under way.
func (s *shift) finish(life context.Context, tree uint64) *crew {
	s.stays.each(func(m *member) {
		if p := m.runs.Load(); p != nil && !p.Ended() {
			retireOf(p, life, m.ports(), &m.goal.Deploy, drainOfPart(&s.was.Deploy, m.name), false)
		}
		m.stop()
	})
	next := s.next()
	if err := s.o.clear(s.was, append(next.trees(), tree)...); err != nil {
		s.o.log.Error("the release before does not end", "error", err)
	}
	for _, h := range s.turns {
		h.end()
	}
	for _, m := range s.beside.members {
		m.overlapped = true
		if m.check != nil {
			m.check.rival.Store(nil)
		}
		m.taking.Store(false)
		m.settle(m.runs.Load())
	}
	return next
}

// undo ends what has started of the next release, and starts again what had to end for it. An error says that this does not do well.
func (s *shift) undo(life context.Context) error {
	s.beside.stop()
	for _, h := range s.turns {
		h.end()
	}
	s.goOn()
	if err := s.o.dir.switchTo(s.was.Artifact); err != nil {
		s.o.log.Error("the link to the release that runs cannot be put back", "error", err)
	}
	var back crew
	for _, r := range s.after {
		if r.next != nil {
			r.porch = r.next.stopForNext(life, false)
		}
		if r.before == nil {
			if r.porch != nil {
				r.porch.close()
			}
			continue
		}
		m, err := s.o.startPart(r.before.runPart, startOptions{kept: true}, r.porch)
		if err != nil {
			return err
		}
		r.before.service = m.service
		back.members = append(back.members, r.before)
	}
	return back.awaitUp(life)
}

// goOn has the release before serve as if nothing had been.
func (s *shift) goOn() {
	s.makeKnown(nil)
	for _, m := range s.stays.members {
		m.taking.Store(false)
		m.settle(m.runs.Load())
	}
}

// untried reports whether a part that has ended was the first to run beside the release before.
func (s *shift) untried(err error) bool {
	of, ok := errors.AsType[*partError](err)
	if !ok || slices.ContainsFunc(s.after, func(r *relief) bool { return r.next != nil && r.next.name == of.part }) {
		return false
	}
	if m := s.before.named(of.part); m != nil {
		return !m.overlapped
	}
	return (of.part == "" || s.before.named("") != nil) && slices.ContainsFunc(s.before.members, func(m *member) bool { return !m.overlapped })
}

// sound reports whether all of a release is as it was built, so that it need not be repaired while it runs.
func (o *operator) sound(ctx context.Context, goal *starling.Goal) bool {
	rel, done, err := o.open(goal.Artifact)
	if err != nil {
		return false
	}
	defer done()
	d, err := rel.tree.Check(ctx, false)
	return err == nil && d == nil
}

// turnOnceItListens is turn, but waits: a release without a health check may not listen yet.
func (h *handover) turnOnceItListens(ctx context.Context, svc *service) error {
	for end := time.Now().Add(listenFor); ; {
		p := svc.runs.Load()
		err := h.turn(p)
		if err == nil || time.Now().After(end) {
			return err
		}
		if p.Ended() {
			return svc.keep()
		}
		if err := retry.Sleep(ctx, drainPause); err != nil {
			return err
		}
	}
}

// drainOfPart reads a part's drain from the spec in force. A changed drain restarts nothing, so the
// spec that the part was started with may be out of date.
func drainOfPart(d *starling.DeploySpec, name string) time.Duration {
	for _, p := range d.Parts() {
		if p.Name() == name {
			return p.Deploy.DrainOrDefault()
		}
	}
	return d.DrainOrDefault()
}
