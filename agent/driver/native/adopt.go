package native

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/sockets"
)

// Adopt implements driver.Driver. Keepers of another release are left from an interrupted switch. Whichever
// step it had reached, the accepted release gets the clients, and the other one is drained and stopped.
func (d *Driver) Adopt(ctx context.Context, spec *driver.Spec) (driver.Instance, error) {
	found, err := proc.FindKept(d.conf.AppDir, nil, d.conf.Log)
	held, others := sortKept(found, spec)
	if err == nil && spec.SecretsErr != nil && len(held) < len(spec.Parts) { // never start a program without its secrets
		if err = spec.SecretsErr; len(held) == 0 {
			for _, k := range others {
				d.stopKept(k, &spec.Goal.Deploy)
			}
			return nil, errors.Join(err, driver.ErrNotRunning)
		}
	}
	if err != nil {
		for _, k := range found {
			k.LeaveKept() // the next attempt finds them again
		}
		return nil, err
	}
	var running, missing []driver.Part
	for _, p := range spec.Parts {
		if held[p.Name].Process != nil {
			running = append(running, p)
			if err := sockets.IgnoreNewConnections(held[p.Name].Pids(), publicPorts(&p), false); err != nil { // a drain may have been interrupted
				d.conf.Log.Debug("cannot inspect the release's listeners", "error", err)
			}
		} else {
			missing = append(missing, p)
		}
	}
	g := &group{driver: d}
	for _, p := range spec.Parts {
		if held[p.Name].Process != nil || slices.ContainsFunc(publicPorts(&p), d.HasProxy) {
			d.proxies.logFailure(d.proxies.open(&p)) // tried again below
		}
	}
	if len(others)+len(missing) > 0 {
		d.proxies.distrustRoutes()
	}
	err = g.start(spec, running, startOptions{accepted: true, sharing: len(others) > 0, held: held})
	d.retireOthers(ctx, g, missing, others, spec)
	if err = errors.Join(err, ctx.Err()); err == nil {
		endSteering(g.members)
		err = errors.Join(d.Cleanup(&spec.Goal.Deploy, g.trees()...), d.preparePorts(spec.Parts))
	}
	if err == nil {
		err = g.start(spec, missing, startOptions{accepted: true})
	}
	if err != nil {
		g.Leave()
		return nil, err
	}
	return g, nil
}

// sortKept separates the processes of the release, by part, from all others. Of two for one part, the later one has replaced the other.
func sortKept(found []proc.Kept, spec *driver.Spec) (held map[string]proc.Kept, others []proc.Kept) {
	held = map[string]proc.Kept{}
	since := cmp.Or(spec.Since, spec.Goal.Generation)
	laterFirst := func(a, b proc.Kept) int { return b.Release.Generation.Compare(a.Release.Generation) }
	for _, k := range slices.SortedStableFunc(slices.Values(found), laterFirst) {
		r := k.Release
		if r.Artifact == spec.Goal.Artifact && r.Generation.Compare(since) >= 0 && r.Generation.Compare(spec.Goal.Generation) <= 0 && held[r.Part].Process == nil &&
			slices.ContainsFunc(spec.Parts, func(p driver.Part) bool { return p.Name == r.Part }) {
			held[r.Part] = k
		} else {
			others = append(others, k)
		}
	}
	return held, others
}

// retireOthers drains and stops the processes of other releases. It leaves them running if ctx ends first.
func (d *Driver) retireOthers(ctx context.Context, g *group, missing []driver.Part, others []proc.Kept, spec *driver.Spec) {
	if len(others) == 0 {
		return
	}
	d.proxies.sync()
	// The listeners of the older release come first.
	uncommitted := others[0].Release.Generation.Compare(spec.Goal.Generation) > 0
	var shared []uint16
	for _, m := range g.where(func(m *member) bool { return m.private == nil }) {
		_, groups := m.shareableListeners()
		for _, own := range groups {
			program := sockets.AnyOf(own.Others, 1)
			if uncommitted {
				program = sockets.AnyOf(0, len(own.Inodes))
			}
			if err := own.Steer(program); err != nil {
				m.log.Warn("some connections may go to a release that is stopping", "error", err)
			}
			shared = append(shared, own.At.Port())
		}
	}
	vacant := d.holdFor(missing, others)
	defer d.standby.expect(vacant)
	var stopping sync.WaitGroup
	for _, k := range others {
		stopping.Go(func() {
			deploy := specOfPart(&spec.Goal.Deploy, k.Release.Part)
			d.drain(ctx, k.Process, k.Private, slices.Concat(shared, vacant), deploy.DrainOrDefault())
			if ctx.Err() != nil {
				k.LeaveKept()
			} else {
				d.stopKept(k, &spec.Goal.Deploy)
			}
		})
	}
	stopping.Wait()
}

// holdFor opens standby sockets where other releases listen on the ports of parts that have yet to start. It returns those ports.
func (d *Driver) holdFor(missing []driver.Part, others []proc.Kept) (held []uint16) {
	var pids []int
	for _, k := range others {
		pids = append(pids, k.Pids()...)
	}
	for _, p := range missing {
		if !setsReusePort(&p.Goal.Deploy) && !p.Goal.Deploy.PassesSockets() {
			continue
		}
		groups, err := sockets.GroupsOf(pids, publicPorts(&p))
		if err != nil {
			d.conf.Log.Warn("connections will be refused until the release listens", "error", err)
		}
		for _, g := range groups {
			if b, err := g.Binding(); err == nil && d.standby.open(b, len(g.Inodes)) {
				held = append(held, g.At.Port())
			}
		}
	}
	return held
}
