package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// pageSize is of lists of deployments; maxPages bounds them.
const (
	pageSize = 500
	maxPages = 200
)

// conclude waits until what was acknowledged has ended, looks at all servers and machines,
// and judges.
func (r *run) conclude(ctx context.Context) (*Result, error) {
	r.Log.Info("faults are over", "open", r.ledger.open())
	gaps := r.board.pauses(time.Now())
	for r.ledger.open() > 0 && time.Now().Before(r.ledger.patience()) {
		if err := retry.Sleep(ctx, probeEvery); err != nil {
			return nil, err
		}
	}
	var (
		all             []held
		counts          Counts
		astray          int
		problems, where []string
	)
	if err := cmp.Or(settle(ctx, func() (_ bool, err error) {
		all, err = r.everything(ctx)
		counts, problems = r.ledger.judge(all)
		return counts.Verdict() == nil, err
	}), settle(ctx, func() (_ bool, err error) {
		astray, where, err = r.astray(ctx)
		return astray == 0, err
	})); err != nil {
		return nil, err
	}
	if err := r.damage.compareAll(r.stage.WithRole(starling.RoleMachine)); err != nil {
		return nil, err
	}
	res := &Result{
		Damaged: r.damage.Damaged,
		Counts:  counts, AckMS: quantileMS(r.ledger.acks), Astray: astray, Seed: r.Seed, DurationS: r.Duration.Seconds(),
		ErrorsRetried: r.customers.errors.Load(), BrokenRetried: r.customers.broken.Load(),
		Failures: failures(all), ByFault: byFault(r.strikes, gaps), Faults: r.strikes, LeftOut: r.leftOut, Problems: slices.Concat(problems, where, r.damage.words),
	}
	missed := 0
	for _, n := range r.missed {
		missed += n
	}
	res.Coverage = coverage(r.cells, r.strikes, missed)
	res.leaders(led(gaps, r.strikes))
	r.machines.mu.Lock()
	res.WentBack, res.Problems = r.machines.back, append(res.Problems, r.machines.words...)
	r.machines.mu.Unlock()
	for _, e := range r.stage.Exits() {
		if res.FellByItself++; len(res.Falls) < maxProblems {
			res.Falls = append(res.Falls, fmt.Sprintf("%s ended by itself: %.300s", e.Name, e.LastLine))
		}
	}
	return res, nil
}

// settle repeats a look until it finds everything in order, or settleWithin has passed: other regions and machines may lag.
// It returns the error of the last look.
func settle(ctx context.Context, look func() (inOrder bool, err error)) error {
	errDisorder := errors.New("not in order")
	err := rig.Eventually(ctx, time.Second, settleWithin, func() error {
		if inOrder, err := look(); err != nil || inOrder {
			return err
		}
		return errDisorder
	})
	if errors.Is(err, errDisorder) {
		return ctx.Err()
	}
	return err
}

// everything lists the deployments that each server holds.
func (r *run) everything(ctx context.Context) ([]held, error) {
	var out []held
	for _, a := range r.stage.WithRole(starling.RoleServer) {
		h := held{server: a.Name, home: map[string]bool{}, keys: map[string][]string{}, phases: map[string]starling.Phase{}, why: map[string]string{}}
		apps, err := r.stage.apis[a].Apps(ctx)
		if err != nil {
			return nil, fmt.Errorf("apps at %s: %w", a.Name, err)
		}
		for _, app := range apps {
			h.home[app.Name] = app.Home == a.Region
		}
		before := ""
		for range maxPages {
			page, err := r.stage.apis[a].Deployments(ctx, starling.DeploymentFilter{Before: before, Limit: pageSize})
			if err != nil {
				return nil, fmt.Errorf("deployments at %s: %w", a.Name, err)
			}
			for _, d := range page {
				h.phases[d.ID] = d.Phase
				if d.Phase == starling.PhaseFailed {
					h.why[d.ID] = d.Reason
				}
				h.keys[d.IdempotencyKey] = append(h.keys[d.IdempotencyKey], d.ID)
				before = d.ID
			}
			if len(page) < pageSize {
				break
			}
		}
		out = append(out, h)
	}
	return out, nil
}

// failures returns reasons of failed deployments, as many as problems at most.
func failures(all []held) []string {
	seen := map[string]bool{}
	out := []string{}
	for _, h := range all {
		for _, id := range slices.Sorted(maps.Keys(h.why)) {
			if !seen[id] && len(out) < maxProblems {
				seen[id] = true
				out = append(out, id+": "+h.why[id])
			}
		}
	}
	return out
}

// astray counts machines that do not run what they should: of each app the artifact of the newest release.
func (r *run) astray(ctx context.Context) (int, []string, error) {
	n := 0
	var where []string
	for i := range r.Regions {
		api := r.stage.APIs[rig.RegionName(i)]
		want, err := newest(ctx, api)
		if err != nil {
			return 0, nil, err
		}
		nodes, err := api.Nodes(ctx)
		if err != nil {
			return 0, nil, err
		}
		for _, node := range nodes {
			if !node.Has(starling.RoleMachine) {
				continue
			}
			for app, digest := range want {
				if node.Running[app] != digest && !r.damage.excuses(damagedRelease(r.stage.Named(node.Name), digest)) {
					n++
					where = append(where, fmt.Sprintf("machine %s runs %s of %s, and should run %s: %s", node.Name, node.Running[app].Short(), app, digest.Short(), node.Problem))
				}
			}
		}
	}
	return n, where[:min(len(where), maxProblems)], nil
}

// newest returns of each app the artifact that its machines should hold: that of its
// newest release.
func newest(ctx context.Context, api *client.Client) (map[string]starling.Digest, error) {
	apps, err := api.Apps(ctx)
	if err != nil {
		return nil, err
	}
	out := map[string]starling.Digest{}
	for _, a := range apps {
		releases, err := api.Releases(ctx, a.Name)
		if err != nil && !errors.Is(err, starling.ErrNotFound) {
			return nil, err
		}
		if len(releases) > 0 {
			out[a.Name] = releases[0].Artifact
		}
	}
	return out, nil
}
