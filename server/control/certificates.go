package control

import (
	"fmt"
	"slices"
	"sync"
	"time"
	"unique"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const (
	certificateSlack    = 1024        // reports of processes that are gone that may be kept
	serversReportWithin = time.Minute // to a new leader
)

// certificateBoard is what processes have told this leader of their certificates, by name.
type certificateBoard struct {
	mu       sync.Mutex
	holdings map[string]unique.Handle[starling.Holding] // a fleet has few different ones
	expiries map[string][]starling.Expiry               // not of machines that enrolled
}

// HolderKind tells how a process with these roles comes to its certificates.
func HolderKind(v raftfsm.View, name string, roles []starling.Role) starling.HolderKind {
	switch m, known := v.Machine(name); {
	case slices.Contains(roles, starling.RoleServer):
		return starling.HolderServer
	case slices.Contains(roles, starling.RoleCache), slices.Contains(roles, starling.RoleWorker):
		return starling.HolderMember
	case known && !m.Key.IsZero():
		return starling.HolderEnrolled
	}
	return starling.HolderByHand
}

// CertificateReport takes a process's report, and says whether it should renew before its time. It should only once all live
// servers would give it the same, and a member only once all members have the ca.pem by which they accept that.
func (r *LeaderState) CertificateReport(v raftfsm.View, from starling.Identity, report rpc.CertificateReport, now time.Time) (advice rpc.CertificateAdvice) {
	kind, members, b := HolderKind(v, from.Name, from.Roles), r.nodes(), &r.certificates
	if slices.ContainsFunc(members, func(n starling.Node) bool { return isNamesake(from, n) }) {
		return advice
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.holdings == nil {
		b.holdings, b.expiries = map[string]unique.Handle[starling.Holding]{}, map[string][]starling.Expiry{}
	}
	if len(b.holdings) > v.CountMachines()+len(members)+certificateSlack {
		present := presentIn(v, members)
		for name := range b.holdings {
			if !present(name) {
				delete(b.holdings, name)
				delete(b.expiries, name)
			}
		}
	}
	b.holdings[from.Name] = unique.Make(report.Holding)
	if kind == starling.HolderEnrolled {
		delete(b.expiries, from.Name)
	} else {
		b.expiries[from.Name] = report.Expiries
	}
	servers, agreed := b.ofServers(members)
	switch {
	case kind == starling.HolderByHand:
	case !agreed: // later, a machine hears of their agreeing by the feed
		advice.Again = kind == starling.HolderEnrolled && now.Sub(r.Since) < serversReportWithin
	case kind == starling.HolderEnrolled:
		advice.Renew = servers.Enrolment != "" && (report.Trust != servers.Trust || report.Issuer != servers.Enrolment)
	default:
		advice.Renew = servers.Renewal != "" && report.Issuer != servers.Renewal &&
			!slices.ContainsFunc(members, func(n starling.Node) bool { return n.Alive && b.of(n.Name).Trust != servers.Trust })
	}
	return advice
}

// isNamesake reports whether the caller has a live member's name without its roles: a machine that enrols chooses its name.
func isNamesake(from starling.Identity, n starling.Node) bool {
	return n.Alive && n.Name == from.Name && slices.ContainsFunc(n.Roles, func(r starling.Role) bool { return r != starling.RoleMachine && !from.Has(r) })
}

// presentIn tells whether a name is that of a live member, or of a machine of the region.
func presentIn(v raftfsm.View, members []starling.Node) func(name string) bool {
	alive := make(map[string]bool, len(members))
	for _, n := range members {
		alive[n.Name] = n.Alive
	}
	return func(name string) bool {
		m, known := v.Machine(name)
		return alive[name] || known && m.Standing != starling.StandingRevoked
	}
}

func (b *certificateBoard) of(name string) starling.Holding {
	if h, ok := b.holdings[name]; ok {
		return h.Value()
	}
	return starling.Holding{}
}

// ofServers returns the trust and the authorities of the live servers, if all have the same.
func (b *certificateBoard) ofServers(members []starling.Node) (all starling.Holding, agreed bool) {
	for _, n := range members {
		if !n.Alive || !n.Has(starling.RoleServer) {
			continue
		}
		h := b.of(n.Name)
		h.CA, h.Issuer = "", ""
		if h.Trust == "" || agreed && h != all {
			return all, false
		}
		all, agreed = h, true
	}
	return all, agreed
}

// Holding returns what a process has told; zero: nothing yet.
func (r *LeaderState) Holding(name string) starling.Holding {
	r.certificates.mu.Lock()
	defer r.certificates.mu.Unlock()
	return r.certificates.of(name)
}

// Expiries returns what the region's processes have told, in no order, and what several hold several times.
func (r *LeaderState) Expiries(v raftfsm.View) []starling.Expiry {
	present := presentIn(v, r.nodes())
	r.certificates.mu.Lock()
	defer r.certificates.mu.Unlock()
	var out []starling.Expiry
	for name, expiries := range r.certificates.expiries {
		if present(name) {
			out = append(out, expiries...)
		}
	}
	return out
}

// stamp returns nodes with rpc.TagCertificates on the servers. One that has not told this leader yet keeps the tag that it had.
func (b *certificateBoard) stamp(nodes, before []starling.Node) []starling.Node {
	b.mu.Lock()
	defer b.mu.Unlock()
	nodes = slices.Clone(nodes)
	for i, n := range nodes {
		if !n.Has(starling.RoleServer) {
			continue
		}
		if h := b.of(n.Name); h.Trust != "" {
			nodes[i].Tags = map[string]string{rpc.TagCertificates: starling.DigestOf(fmt.Append(nil, h, b.expiries[n.Name])).Short()}
		} else if j := slices.IndexFunc(before, func(o starling.Node) bool { return o.Name == n.Name }); j >= 0 {
			nodes[i].Tags = before[j].Tags
		}
	}
	return nodes
}
