package control

import (
	"fmt"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// notFrozen holds the next wave during a freeze of the app as it is now. A rollback is never held, because it is the way
// back, nor is an order. The leader decides this and not the state machine, since the time zone data of two servers may differ.
func (c *Deciding) notFrozen() outcome {
	d, freezes := c.Dep, c.Dep.Spec.Deploy.Strategy.Freeze
	if app, ok := c.View.App(d.App); ok && d.ID != "" { // a plan has the file that is about to be applied
		freezes = app.Deploy.Strategy.Freeze
	}
	if len(freezes) == 0 || ignoresFreezes(d) {
		return pass()
	}
	if _, more := d.NextStep(); !more && d.Phase == starling.PhaseRollingOut {
		return pass()
	}
	f, until, err := starling.Frozen(freezes, c.Obs.Now, c.Obs.Zone)
	if f == nil {
		return pass()
	}
	w := wait{Kind: starling.WaitFreeze, Subject: f.Name, Until: until.UTC(), Command: "starling resume " + d.ID + " --ignore-freeze", Blocked: true}
	if w.Text = fmt.Sprintf("frozen by %s until %s", f.Name, w.Until.Format("Mon 2006-01-02 15:04 MST")); err != nil {
		w.Text = fmt.Sprintf("frozen by %s, because its time zone cannot be found: %v", f.Name, err)
	}
	w.explain = func(*AnswerInput) []string {
		out := sentence("It is %s: run `%s` to continue.", w.Text, w.Command)
		if until.After(d.Deadline) {
			out = append(out, fmt.Sprintf("Otherwise it fails at its deadline, in %s.", Brief(max(0, d.Deadline.Sub(c.Obs.Now)).Truncate(time.Second))))
		}
		return out
	}
	return waitFor(w)
}

func ignoresFreezes(d *starling.Deployment) bool {
	return d.IgnoreFreeze != nil || d.Kind() != starling.KindDeploy
}

// firstWaveNotFrozen lets a deployment reach its approval during a freeze, which then holds the approval.
func (c *Deciding) firstWaveNotFrozen() outcome {
	if needsApproval(c.Dep) {
		return pass()
	}
	return c.notFrozen()
}

// CheckZones refuses time zones that this server does not know.
func CheckZones(all []starling.Freeze) error {
	for i := range all {
		if _, err := time.LoadLocation(all[i].Zone); err != nil {
			return starling.Invalidf(fmt.Sprintf("deploy.strategy.freeze[%d].zone", i), "%v: use a name like Europe/Berlin or UTC", err)
		}
	}
	return nil
}

// zones finds time zones, each of them once.
type zones struct {
	mu    sync.Mutex
	known map[string]*time.Location // of strategies, which are checked before they are kept
}

func (z *zones) find(name string) (*time.Location, error) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if loc := z.known[name]; loc != nil {
		return loc, nil
	}
	loc, err := time.LoadLocation(name)
	if err != nil {
		return nil, err
	}
	if z.known == nil {
		z.known = map[string]*time.Location{}
	}
	z.known[name] = loc
	return loc, nil
}
