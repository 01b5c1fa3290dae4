package deploy

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/routing/route"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// ReadinessWithin is the timeout of a readiness query to another region.
const ReadinessWithin = 2 * time.Second

// readinessIn queries the readiness of one region.
func (s *Service) readinessIn(ctx context.Context, region string, q *rpc.ReadinessRequest) (rpc.Readiness, error) {
	if t := s.replica.LeaderTerm(); t != nil && region == s.replica.Region {
		return t.State.Readiness(s.replica.View(), q, t.Now())
	}
	ctx, cancel := context.WithTimeout(ctx, ReadinessWithin)
	defer cancel()
	return route.CallUnlessAbsent(ctx, s.replica.Router, region, rpc.RouteReadiness, *q)
}

// ReadinessOf queries regions concurrently. It omits those that do not respond in time.
func (s *Service) ReadinessOf(ctx context.Context, regions []string, q *rpc.ReadinessRequest) map[string]rpc.Readiness {
	answers := make([]rpc.Readiness, len(regions))
	errs := make([]error, len(regions))
	var wg sync.WaitGroup
	for i, name := range regions {
		wg.Go(func() { answers[i], errs[i] = s.readinessIn(ctx, name, q) })
	}
	wg.Wait()
	out := map[string]rpc.Readiness{}
	for i, name := range regions {
		if errs[i] != nil {
			s.replica.Logger.Debug("cannot query which artifacts a region's machines hold", "other", name, "err", errs[i])
			continue
		}
		if a := answers[i]; a.Machines >= 0 && a.Absent >= 0 {
			out[name] = a
		}
	}
	return out
}

func (s *Service) serveReadiness(_ context.Context, c *rpcapi.Caller, q rpc.ReadinessRequest) (rpc.Readiness, error) {
	if len(q.Artifacts) > rpc.MaxReadinessArtifacts {
		return rpc.Readiness{}, starling.Invalidf("artifacts", "%d exceeds the limit of %d", len(q.Artifacts), rpc.MaxReadinessArtifacts)
	}
	if len(q.Ports) > rpc.MaxReadinessPorts {
		return rpc.Readiness{}, starling.Invalidf("ports", "%d exceeds the limit of %d", len(q.Ports), rpc.MaxReadinessPorts)
	}
	return c.Term.State.Readiness(s.replica.View(), &q, c.Term.Now())
}

// hookWarnings warns if a hook on a worker is given a path in the machines' data directory. A migration would then
// create a temporary database there, and succeed.
func hookWarnings(spec *starling.DeploySpec) []string {
	for _, hooks := range []*starling.OnceHooks{spec.Hooks.Deployment, spec.Hooks.Region} {
		if hooks == nil {
			continue
		}
		env := map[string]string{}
		maps.Copy(env, spec.Env)
		maps.Copy(env, hooks.Env)
		texts := slices.Concat(hooks.Pre, hooks.Post, slices.Collect(maps.Values(env)))
		if slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, "STARLING_DATA_DIR") }) {
			return []string{"deployment and region hooks run on a worker, which has no $STARLING_DATA_DIR: to migrate the data there, use deploy.hooks.pre, " +
				"which runs on each machine. If the hook needs no such path, override the variable in its env"}
		}
	}
	return nil
}

// planReplication revises a plan's estimate with the throughput measured between regions.
func (s *Service) planReplication(v raftfsm.View, d *starling.Deployment, p *starling.Plan, past *control.Past, regions map[string]rpc.Readiness) {
	t := s.replica.LeaderTerm()
	if t == nil || !beforeGate(d.Phase) {
		return
	}
	now, left := t.Now(), d.Spec.Deploy.Deadline.D()
	if d.ID != "" {
		d, left = t.State.Live(v, d, now), max(d.Deadline.Sub(now), 0).Truncate(time.Second)
	}
	missing := map[string]int64{}
	for _, r := range d.Regions {
		switch ready, answered := regions[r.Name]; {
		case d.Artifact.IsZero():
			missing[r.Name] = past.UploadedBytes()
		case r.Placed || slices.Contains(ready.Placed, d.Artifact):
			missing[r.Name] = 0
		case answered && !slices.Contains(ready.Placed, p.Previous.Artifact):
			missing[r.Name] = control.RemainingBytes(r, p.Bytes.Artifact)
		default:
			missing[r.Name] = min(p.Bytes.New, control.RemainingBytes(r, p.Bytes.Artifact))
		}
	}
	origin := d.Home
	if a, ok := v.Artifact(d.Artifact); ok {
		origin = a.Region
	}
	missing[origin] = 0
	control.Replication{Missing: missing, Links: t.State.LinksInto(d.Regions, now)}.Estimate(d, p, left)
}

func beforeGate(p starling.Phase) bool {
	return p == starling.PhaseQueued || p == starling.PhaseBuilding || p == starling.PhaseReplicating
}
