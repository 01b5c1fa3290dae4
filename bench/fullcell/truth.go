package fullcell

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/membership"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	// countsRightWithin is the target after a fault. For as long, a host's absence still excuses declaring it failed.
	countsRightWithin = 10 * time.Second
	// countsStableFor is longer than gossip's shortest suspicion, so that a late false failure is seen.
	countsStableFor = 20 * time.Second
)

// truth knows which hosts can reach each other, and judges gossip's verdicts by that.
type truth struct {
	mu     sync.Mutex
	hosts  map[string]*host
	failed map[verdict]bool
}

type verdict struct {
	subject   *host
	wrong     bool
	confirmed bool // by the agent, which acts on it; otherwise it is only Serf's
}

func (t *truth) set(h *host, off, away bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if h.away {
		h.returned = time.Now()
	}
	t.hosts[h.name], h.off, h.away = h, off, away
}

// declaredFailed records a verdict, and reports whether it is the first wrong one about its subject.
func (t *truth) declaredFailed(observer *host, name string, confirmed bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	subject := t.hosts[name]
	if observer.off {
		return false
	}
	away := func(h *host) bool { return h.away || time.Since(h.returned) < countsRightWithin }
	v := verdict{subject, !subject.off && away(subject) == away(observer), confirmed}
	first := !t.failed[v]
	t.failed[v] = true
	return first && v.wrong
}

// takeFailures counts the hosts that were declared failed since the last call.
func (t *truth) takeFailures(out *stepResult) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for v := range t.failed {
		switch {
		case v.wrong && v.confirmed:
			out.FalseFailures++
		case v.wrong:
			out.SerfFalseFailures++
		case v.confirmed:
			out.TrueFailures++
		}
	}
	clear(t.failed)
}

// fetchTimes returns the seconds after began at which the hosts completed their downloads, sorted.
func (t *truth) fetchTimes(hosts []*host, began time.Time) (times []float64, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, h := range hosts {
		if h.fetchedAt.Before(began) {
			return nil, fmt.Errorf("%s has not logged its download", h.name)
		}
		times = append(times, h.fetchedAt.Sub(began).Seconds())
	}
	slices.Sort(times)
	return times, nil
}

// logWatcher takes events from an agent's log. It omits Serf's line for each member, since they grow with the square of the cell's size.
type logWatcher struct {
	slog.Handler
	truth *truth
	host  *host
	boot  context.Context // ends with the power; memberlist's timers outlive it
}

func (w logWatcher) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo && w.boot.Err() == nil
}

func (w logWatcher) WithAttrs(attrs []slog.Attr) slog.Handler {
	w.Handler = w.Handler.WithAttrs(attrs)
	return w
}

func (w logWatcher) Handle(ctx context.Context, r slog.Record) error {
	if event, ok := strings.CutPrefix(r.Message, "serf: EventMember"); ok {
		if !strings.HasPrefix(event, "Failed: ") || !w.truth.declaredFailed(w.host, strings.Fields(event)[1], w.host.role != starling.RoleMachine) {
			return nil
		}
	}
	if r.Message == membership.FailedMessage {
		var name string
		r.Attrs(func(a slog.Attr) bool { name = a.Value.String(); return a.Key != "member" })
		if !w.truth.declaredFailed(w.host, name, true) {
			return nil
		}
	}
	if r.Message == "artifact fetched" {
		w.truth.mu.Lock()
		w.host.fetchedAt = r.Time
		w.truth.mu.Unlock()
	}
	return w.Handler.Handle(ctx, r)
}

// checkCounts compares the servers' counts of live and healthy machines with those that can reach them.
func (c *cluster) checkCounts() error {
	want := len(slices.DeleteFunc(slices.Clone(c.machines), func(h *host) bool { return h.away }))
	cells, err := c.api.Cells(c.ctx)
	if err != nil {
		return err
	}
	if len(cells) != 1 || cells[0].Alive != want {
		return fmt.Errorf("%d machines are alive, but the cells are %+v", want, cells)
	}
	list, err := c.api.AppStatuses(c.ctx, "")
	if err != nil {
		return err
	}
	for _, app := range list.Apps {
		var got starling.AppRegion
		if len(app.Regions) > 0 {
			got = app.Regions[0]
		}
		if c.releases[app.Name] != nil && (got.Healthy != want || got.Machines != want) {
			return fmt.Errorf("%d machines run %s, but its status is %+v", want, app.Name, got)
		}
	}
	return nil
}

// watchCounts polls until done, which gets the times for which it has watched and the counts have been right.
// It returns the seconds until they became right, or else what is wrong with them.
func (c *cluster) watchCounts(done func(watched, right time.Duration) bool) (*float64, error) {
	began := time.Now()
	for rightSince := began; ; {
		wrong := c.checkCounts()
		if err := retry.Sleep(c.ctx, pollEvery); err != nil {
			return nil, err
		}
		if wrong != nil {
			rightSince = time.Now()
			slog.New(c.log).Info("the counts are wrong", "error", wrong)
		}
		switch {
		case !done(time.Since(began), time.Since(rightSince)):
		case wrong != nil:
			return nil, wrong
		default:
			return new(rightSince.Sub(began).Seconds()), nil
		}
	}
}

func (c *cluster) awaitCounts(out *stepResult) (err error) {
	out.CountsRightS, err = c.watchCounts(func(watched, right time.Duration) bool {
		return right >= countsStableFor || right == 0 && watched >= giveUpAfter
	})
	return err
}
