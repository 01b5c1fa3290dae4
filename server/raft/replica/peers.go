package replica

import (
	"context"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/routing/route"
)

func (r *Replica) Leader() starling.LeaderStatus {
	st := starling.LeaderStatus{Region: r.Region, Index: r.View().Index()}
	p, ok := r.Raft.Leader()
	if !ok {
		st.SilentMS = max(0, r.Raft.PeerStats().LastContact.Milliseconds())
		return st
	}
	st.Name, st.Addr = p.Name, p.Addr
	for _, n := range r.Members.Members() {
		if n.Name == p.Name {
			st.HTTP = n.HTTP
		}
	}
	t := r.LeaderTerm()
	st.Self = t != nil
	return st
}

// FindLeader returns this server's term if it leads, or else the leader's address. It
// waits until ctx ends for there to be a leader.
func (r *Replica) FindLeader(ctx context.Context) (*Term, string, error) {
	for {
		addr, err := r.Router.FindLeader(ctx)
		if err != nil || addr != "" {
			return nil, addr, err
		}
		if t := r.LeaderTerm(); t != nil { // otherwise the term has just ended
			return t, "", nil
		}
	}
}

// CallLeader sends a request to the leader of any region, including this one.
func CallLeader[Request, Response any](ctx context.Context, r *Replica, region string, rt rpc.Route[Request, Response], req Request) (out Response, err error) {
	if region != r.Region {
		return route.Call(ctx, r.Router, region, rt, req)
	}
	leader, ok := r.Raft.Leader()
	if !ok {
		return out, fmt.Errorf("region %s has no leader: %w", region, starling.ErrUnavailable)
	}
	return rt.Call(ctx, rpc.NewClient(r.Router.At(leader.Addr)), req)
}

// OwnServers lists the QUIC addresses of the region's live servers.
func (r *Replica) OwnServers() (addrs []string) {
	for _, n := range r.Members.Members() {
		if n.Alive && n.Has(starling.RoleServer) {
			addrs = append(addrs, n.Addr)
		}
	}
	return addrs
}

func (r *Replica) OtherRegions(v raftfsm.View) []string {
	return control.OtherRegions(v, r.Region, r.ConfiguredRegions())
}

// LiveRegions lists the regions that would take part in a deployment now, including this one, sorted by name.
func (r *Replica) LiveRegions(v raftfsm.View) []string {
	out := slices.DeleteFunc(append(r.OtherRegions(v), r.Region), v.Lost)
	slices.Sort(out)
	return out
}
