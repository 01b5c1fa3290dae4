package status

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/fleet"
	"github.com/starlingdeploy/starling/server/routing/route"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// Why implements httpapi.Status. What a deployment under way waits for is known to
// the leader of its home; others say how it last stood, and who leads there. machine, if not empty, is asked how the artifact came to
// it; region says where it is, empty: to be found.
func (s *Service) Why(ctx context.Context, id, machine, region string) (*starling.Why, error) {
	d, ok := s.replica.Deployment(id)
	if _, led := s.replica.Raft.Leader(); !ok && !led {
		return nil, fmt.Errorf("deployment %.80q is unknown to this server, and region %s has no leader to query: %w", id, s.replica.Region, starling.ErrUnavailable)
	}
	if !ok {
		return nil, fmt.Errorf("deployment %.80q: %w", id, starling.ErrNotFound)
	}
	w := &starling.Why{
		Deployment: d.ID, App: d.App, Artifact: d.Artifact, Phase: d.Phase, Reason: d.Reason, Standing: s.standingOf(d),
		Timings: d.Took(), Bytes: d.Bytes, Machines: d.Machines, Fence: d.Fence, WaitsFor: []string{}, Regions: []starling.RegionWhy{},
	}
	if !d.Phase.Terminal() {
		w.PhaseMS = max(0, s.replica.StateTime().Sub(d.PhaseAt).Milliseconds())
	}
	for _, p := range d.Regions {
		w.Regions = append(w.Regions, starling.RegionWhy{Placing: p})
	}
	t := s.replica.LeaderTerm()
	if t != nil {
		w.Links = t.State.LinksInto(d.Regions, t.Now())
	}
	switch {
	case d.Phase.Terminal():
	case t != nil && d.Home == s.replica.Region:
		t.State.Explain(s.replica.View(), d, w, t.Now())
	default:
		w.Answer = s.lastKnown(d)
	}
	w.Refused = s.cfg.Deploy.Refused(d)
	s.explainNodes(d, w)
	s.explainWatch(d, w)
	s.explainAilments(w)
	s.explainFailure(ctx, d, w)
	s.explainProxies(ctx, d, w)
	if w.Brief != nil {
		w.Brief = append(w.Brief, w.Answer[len(w.Brief):]...) // the later sentences are the same in both
	}
	if w.Terse != nil {
		w.Terse = append(w.Terse, w.Answer[len(w.Terse):]...)
	}
	if machine == "" {
		return w, nil
	}
	if d.Artifact.IsZero() {
		return nil, fmt.Errorf("deployment %s has no artifact yet: %w", d.ID, starling.ErrConflict)
	}
	var err error
	w.Account, err = s.findAccount(ctx, d, machine, region)
	return w, err
}

// explainAilments adds where the app is not well now, and whether to roll back.
func (s *Service) explainAilments(w *starling.Why) {
	for _, a := range s.Ailments() {
		if a.App == w.App {
			w.Ailments = append(w.Ailments, a)
			w.Answer = append(w.Answer, ailmentText(&a, s.replica.Now()))
		}
	}
	if i := slices.IndexFunc(w.Ailments, func(a starling.Ailment) bool { return a.Rollback != "" }); i >= 0 {
		w.Answer = append(w.Answer, "To roll back, run `"+w.Ailments[i].Rollback+"`.")
	}
	v := s.replica.View()
	if text := s.gaveUp(v, w.App, len(w.Ailments) > 0, lastDeployment(v, w.App)); text != "" {
		w.Answer = append(w.Answer, "Automatic rollbacks have stopped: "+strings.TrimSuffix(text, ".")+".")
	}
}

// explainProxies adds the app's traffic, and the errors that its proxies have recently returned, whichever release ran.
func (s *Service) explainProxies(ctx context.Context, d *starling.Deployment, w *starling.Why) {
	if !slices.ContainsFunc(d.Spec.Deploy.Parts(), func(p starling.Part) bool { return p.Deploy.Switch == starling.SwitchProxy }) {
		return
	}
	list, err := s.AppStatuses(ctx, d.App)
	if err != nil {
		return // the app is deleted
	}
	w.Traffic = list.Apps[0].TrafficFor(d.ID)
	for _, r := range list.Apps[0].Regions {
		if r.ProxyErrors != nil {
			w.Answer = append(w.Answer, fmt.Sprintf("In region %s, %s.", r.Name, r.ProxyErrors))
		}
	}
}

// findAccount asks the regions that take part, or the given one, for a machine's account.
func (s *Service) findAccount(ctx context.Context, d *starling.Deployment, machine, region string) (*starling.Account, error) {
	var regions []string
	for _, p := range d.Regions {
		if region == "" || region == p.Name {
			regions = append(regions, p.Name)
		}
	}
	if len(regions) == 0 {
		return nil, fmt.Errorf("region %.80q is not part of deployment %s: %w", region, d.ID, starling.ErrNotFound)
	}
	found := make([]*starling.Account, len(regions))
	problems := make([]error, len(regions))
	var wg sync.WaitGroup
	for i, r := range regions {
		wg.Go(func() { found[i], problems[i] = s.accountIn(ctx, r, machine, d.Artifact) })
	}
	wg.Wait()
	var only *starling.Account
	var where, texts []string
	kind := starling.ErrNotFound
	for i, r := range regions {
		switch err := problems[i]; {
		case err == nil:
			only = found[i]
			where = append(where, r)
		case len(regions) == 1:
			return nil, err
		default:
			if !errors.Is(err, starling.ErrNotFound) {
				kind = starling.ErrUnavailable
			}
			texts = append(texts, r+": "+err.Error())
		}
	}
	switch len(where) {
	case 0:
		return nil, fmt.Errorf("machine %.80q: %w: %s", machine, kind, strings.Join(texts, "; "))
	case 1:
		return only, nil
	}
	return nil, starling.Invalidf("region", "machine %s exists in %s: specify the region", machine, strings.Join(where, " and in "))
}

// accountIn asks a region for the account of one of its machines.
func (s *Service) accountIn(ctx context.Context, region, machine string, artifact starling.Digest) (*starling.Account, error) {
	if region == s.replica.Region {
		return s.account(ctx, machine, artifact)
	}
	addr, err := s.replica.Router.LeaderOf(ctx, region) // any server could; the leader is known to be alive
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, fleet.AccountWithin+route.StatusWithin)
	defer cancel()
	client := rpc.NewClient(s.replica.Router.At(addr))
	return client.Account(ctx, machine, artifact)
}

// account asks a machine of this region.
func (s *Service) account(ctx context.Context, machine string, artifact starling.Digest) (*starling.Account, error) {
	if s.cfg.Account == nil {
		return nil, fmt.Errorf("server %s cannot query machines: %w", s.replica.Name, starling.ErrUnavailable)
	}
	node, err := s.cfg.Fleet.MachineNode(ctx, machine)
	if err != nil {
		return nil, err
	}
	if !node.Alive {
		return nil, fmt.Errorf("machine %s is unreachable: %w", machine, starling.ErrUnavailable)
	}
	ctx, cancel := context.WithTimeout(ctx, fleet.AccountWithin)
	defer cancel()
	b, err := s.cfg.Account(ctx, node.Addr, artifact)
	switch {
	case errors.Is(err, starling.ErrNotFound):
		return nil, fmt.Errorf("machine %s has no record of how it fetched artifact %s: %w", machine, artifact.Short(), starling.ErrNotFound)
	case err != nil:
		return nil, fmt.Errorf("query machine %s: %w: %w", machine, starling.ErrUnavailable, err)
	}
	a, err := starling.DecodeAccount(b, machine, artifact)
	if err != nil {
		s.replica.Logger.Warn("machine sent invalid download statistics", "machine", machine, "err", err)
		return nil, fmt.Errorf("machine %s sent invalid download statistics: %w", machine, starling.ErrUnavailable)
	}
	a.Region = s.replica.Region
	return a, nil
}

func (s *Service) serveAccount(ctx context.Context, c *rpcapi.Caller, _ rpc.None) (*starling.Account, error) {
	q := c.Query
	machine := q.Get("machine")
	if err := starling.CheckName("machine", machine); err != nil {
		return nil, err
	}
	artifact, err := starling.ParseDigest(q.Get("artifact"))
	if err != nil {
		return nil, starling.Invalidf("artifact", "%v", err)
	}
	return s.account(ctx, machine, artifact)
}
