package fleet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/control/cells"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/route"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// imageFormWithin bounds one round of questions to the regions, which a build waits for.
const imageFormWithin = 2 * time.Second

// ImageForm decides how the next image is stored. Its layers are split for the first time when every node of every region is
// known to read that, and each region then records it. From then on, only a node that is seen to run 0.7.0 prevents it,
// because a change of form costs a full transfer, and some machine or region is often absent.
func (s *Service) ImageForm(ctx context.Context, t *replica.Term) rpc.ImageForm {
	own := s.splitImages(t)
	if own.Obstacle != "" {
		return rpc.ImageForm{Obstacle: own.Obstacle}
	}
	pending, obstacle := s.askRegions(ctx, s.replica.OtherRegions(s.replica.View()), rpc.SplitImagesRequest{}, own.Adopted)
	if obstacle == "" {
		_, obstacle = s.askRegions(ctx, pending, rpc.SplitImagesRequest{Adopt: true}, own.Adopted)
	}
	if obstacle == "" && !own.Adopted { // last, so that it stands for all regions
		if err := s.adoptSplitImages(ctx, t); err != nil {
			obstacle = err.Error()
		}
	}
	return rpc.ImageForm{Split: obstacle == "", Obstacle: starling.Clip(obstacle, starling.MaxReasonBytes)}
}

// askRegions returns the regions that have yet to adopt split images, or what prevents them. After the
// adoption, a region that does not answer prevents nothing.
func (s *Service) askRegions(ctx context.Context, regions []string, q rpc.SplitImagesRequest, adopted bool) (pending []string, obstacle string) {
	ctx, cancel := context.WithTimeout(ctx, imageFormWithin)
	defer cancel()
	answers, errs, v := make([]rpc.SplitImagesResponse, len(regions)), make([]error, len(regions)), s.replica.View()
	var calls sync.WaitGroup
	for i, region := range regions {
		if v.Lost(region) {
			errs[i] = starling.ErrUnavailable
			continue
		}
		calls.Go(func() { answers[i], errs[i] = route.Call(ctx, s.replica.Router, region, rpc.RouteSplitImages, q) })
	}
	calls.Wait()
	for i, region := range regions {
		switch {
		case errors.Is(errs[i], starling.ErrNotFound):
			return nil, fmt.Sprintf("the servers of region %s run 0.7.0", region)
		case errs[i] != nil && !adopted:
			return nil, fmt.Sprintf("region %s has not confirmed that it is upgraded", region)
		case answers[i].Obstacle != "":
			return nil, fmt.Sprintf("in region %s, %s", region, answers[i].Obstacle)
		case errs[i] == nil && !answers[i].Adopted:
			pending = append(pending, region)
		}
	}
	return pending, ""
}

func (s *Service) serveSplitImages(ctx context.Context, c *rpcapi.Caller, q rpc.SplitImagesRequest) (rpc.SplitImagesResponse, error) {
	answer := s.splitImages(c.Term)
	if !q.Adopt || answer.Adopted || answer.Obstacle != "" {
		return answer, nil
	}
	return rpc.SplitImagesResponse{Adopted: true}, s.adoptSplitImages(ctx, c.Term)
}

func (s *Service) adoptSplitImages(ctx context.Context, t *replica.Term) error {
	_, err := s.replica.Propose(ctx, t.Actor(), raftfsm.TypeSplitImages, raftfsm.SplitImages{})
	return err
}

// splitImages answers whether this region's nodes read split images. That concerns machines, which run images, and
// workers, which run hooks in them.
func (s *Service) splitImages(t *replica.Term) rpc.SplitImagesResponse {
	adopted := s.replica.View().SplitsImages()
	return rpc.SplitImagesResponse{Adopted: adopted, Obstacle: s.findOldNode(t, !adopted)}
}

// findOldNode describes a node that runs 0.7.0, or returns "". With strict, absent nodes and unknown versions count too.
func (s *Service) findOldNode(t *replica.Term, strict bool) string {
	for _, n := range s.MemberStatuses() {
		switch {
		case !n.Has(starling.RoleWorker):
		case rpc.NotAfterPrevious(n.Version) && (n.Alive || strict):
			return fmt.Sprintf("worker %s runs %.40s", n.Name, n.Version)
		case n.Version == "" && strict:
			return fmt.Sprintf("the version of worker %s is not known", n.Name)
		}
	}
	counts := t.State.Cells.Versions()
	for _, version := range slices.Sorted(maps.Keys(counts)) {
		if rpc.NotAfterPrevious(version) {
			return fmt.Sprintf("version %s runs on %s", version, control.CountMachines(counts[version]))
		}
	}
	if !strict {
		return ""
	}
	if n := counts[""]; n > 0 {
		return fmt.Sprintf("the version of %s is not known", control.CountMachines(n))
	}
	now := t.Now()
	for m := range s.replica.View().Machines("") {
		if m.Standing != starling.StandingRevoked && t.State.Cells.PresenceOf(m, now) != cells.Present {
			return fmt.Sprintf("machine %s is absent, and may run 0.7.0", m.Name)
		}
	}
	peers, err := s.replica.Raft.Peers()
	if err != nil {
		return err.Error()
	}
	if i := slices.IndexFunc(peers, func(p starling.RaftPeer) bool { return p.Level < raftfsm.LevelSplitImages }); i >= 0 {
		return fmt.Sprintf("server %s is not known to be upgraded", peers[i].Name)
	}
	return ""
}
