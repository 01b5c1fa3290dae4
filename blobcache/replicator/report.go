package replicator

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

const reportFailuresPerWarning = 30 // an election causes a few

// composeRest, for each artifact, is how long a cache at rest waits before it looks for changed counters.
const composeRest = 500 * time.Microsecond

// report sends a report if it is time: one at a time.
func (r *Replicator) report(ctx context.Context, g *errgroup.Group) {
	now := time.Now()
	if !r.informed || r.reporting || now.Before(r.reportAfter) {
		return
	}
	overdue := now.Sub(r.reportedAt) >= reportIdle
	if !overdue && !r.unreported && len(r.working) == 0 && now.Sub(r.composedAt) < time.Duration(len(r.jobs))*composeRest {
		return
	}
	report := r.compose()
	r.composedAt, r.unreported = now, false
	for j := range r.working {
		j.told = j.build == "" && j.hold().Complete
	}
	if !overdue && reflect.DeepEqual(report, r.reported) {
		return
	}
	r.reporting = true
	g.Go(func() error {
		ctx, cancel := context.WithTimeout(ctx, reportTimeout)
		defer cancel()
		r.sent <- sent{report, r.cfg.Control.ReportCache(ctx, report)}
		return nil
	})
}

// completed reports whether an artifact has become complete since the last report. A deployment waits for that, so it
// does not wait for the tick.
func (r *Replicator) completed() bool {
	for j := range r.working {
		if !j.told && j.build == "" && (j.deployment != "" || len(r.backlog) == 0) && j.hold().Complete {
			return true
		}
	}
	return false
}

func (r *Replicator) delivered(s sent) {
	r.reporting = false
	if s.err != nil {
		if r.reportFailures++; r.reportFailures%reportFailuresPerWarning == 0 {
			r.cfg.Logger.Warn("cannot report what this cache holds; deployments may wait for it", "error", s.err)
		}
		r.reportAfter, r.unreported = time.Now().Add(time.Second), true
		return
	}
	r.reported, r.reportedAt, r.reportFailures = s.report, time.Now(), 0
}

func (r *Replicator) compose() rpc.CacheReport {
	u := r.cfg.Store.Usage()
	report := rpc.CacheReport{Name: r.cfg.Name, UsedBytes: u.UsedBytes, MaxBytes: u.MaxBytes, Short: u.Shortage(), Links: r.links(), Fault: r.fault}
	if r.sorted == nil {
		r.sorted = slices.SortedFunc(maps.Values(r.jobs), func(a, b *job) int { return bytes.Compare(a.artifact[:], b.artifact[:]) })
	}
	report.Holds = slices.Grow(report.Holds, len(r.sorted))
	for _, j := range r.sorted {
		if j.build != "" {
			report.Drafts = append(report.Drafts, rpc.DraftHold{Deployment: j.build, WANBytes: j.wanBytes})
			continue
		}
		hold := j.hold()
		if r.cfg.OutBytes != nil {
			hold.OutBytes = r.cfg.OutBytes(j.artifact)
		}
		report.Holds = append(report.Holds, hold)
	}
	slices.SortFunc(report.Drafts, func(a, b rpc.DraftHold) int { return cmp.Compare(a.Deployment, b.Deployment) })
	return report
}
