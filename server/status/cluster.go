package status

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control"
)

// RegionStatuses implements httpapi.Status. What is behind the servers of other
// regions is known to the leader.
func (s *Service) RegionStatuses() []starling.RegionStatus {
	v := s.replica.View()
	own := starling.RegionStatus{Name: s.replica.Region, Local: true, Servers: []string{}}
	if p, ok := s.replica.Raft.Leader(); ok {
		own.Leader, own.Seen = p.Name, true
	}
	for _, n := range s.replica.KnownMembers() {
		if n.Has(starling.RoleServer) && !s.replica.IsRemovedServer(n) {
			own.Servers = append(own.Servers, n.Addr)
			if n.Alive {
				own.ServersAlive++
			}
		}
		if !n.Alive {
			continue
		}
		if n.Has(starling.RoleCache) {
			own.Caches++
		}
		if n.Has(starling.RoleWorker) {
			own.Workers++
		}
		if m, ok := v.Machine(n.Name); n.Has(starling.RoleMachine) && !(ok && m.Cell != "") {
			own.Machines++
		}
	}
	for _, c := range s.cfg.Fleet.Cells() {
		own.Machines += c.Alive
	}
	own.Lost, own.Refounded = v.Lost(own.Name), v.Refounded(own.Name)
	own.Takeover, _ = v.Takeover(own.Name)
	own.ObjectStore = s.cfg.Backup.Status()
	t := s.replica.LeaderTerm()
	if t != nil {
		own.Links = t.State.Caches.Links(own.Name, t.Now())
		own.Broken, own.BrokenSamples = control.SampleBroken(t.State.BrokenNodes(t.Now()), own.Name)
	}
	out := []starling.RegionStatus{own}
	for _, name := range s.replica.OtherRegions(v) {
		st := starling.RegionStatus{Name: name, Machines: -1}
		if t != nil {
			st, _ = t.State.Dirs.Status(name, t.Now())
		}
		st.Lost, st.Refounded = v.Lost(name), v.Refounded(name)
		st.Takeover, _ = v.Takeover(name)
		if len(st.Servers) == 0 {
			st.Servers = append([]string{}, s.replica.Router.ServersOf(name, nil)...)
		}
		out = append(out, st)
	}
	return out
}

func (s *Service) Region(name string) (*starling.RegionDetail, bool) {
	v := s.replica.View()
	all := s.RegionStatuses()
	i := slices.IndexFunc(all, func(r starling.RegionStatus) bool { return r.Name == name })
	if i < 0 {
		return nil, false
	}
	d := &starling.RegionDetail{RegionStatus: all[i], Apps: []string{}, Unseen: []*starling.Unseen{}}
	for _, a := range v.Apps() {
		if a.Home == name {
			d.Apps = append(d.Apps, a.Name)
		}
	}
	if all[i].Local {
		d.Unseen = append(d.Unseen, v.Unseen()...)
	}
	return d, true
}
