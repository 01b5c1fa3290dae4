package control

import (
	"fmt"
	"slices"
	"sync"
	"time"
	"unique"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const (
	certificateSlack    = 1024        // reports of departed processes that may accumulate before pruning
	serversReportWithin = time.Minute // time for all servers to report to a new leader
)

// certificateBoard holds the certificate reports that this leader has received, by process name.
type certificateBoard struct {
	mu       sync.Mutex
	holdings map[string]unique.Handle[starling.Holding] // interned: a fleet has few distinct values
	expiries map[string][]starling.Expiry               // omits enrolled machines
}

// HolderKind returns how a process with these roles obtains its certificates.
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

// CertificateReport records a process's report and advises whether to renew early. Renewal waits until all live
// servers have the same trust bundle and issuers. A member also waits until all live members have the ca.pem that
// accepts the new certificate.
func (r *LeaderState) CertificateReport(v raftfsm.View, from starling.Identity, report rpc.CertificateReport, now time.Time) (advice rpc.CertificateAdvice) {
	kind, members, b := HolderKind(v, from.Name, from.Roles), r.nodes(), &r.certificates
	if slices.ContainsFunc(members, func(n starling.Node) bool { return isNamesake(from, n) }) {
		return advice
	}
	r.hosts.record(from.Name, &report, now)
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
				r.hosts.forget(name)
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
	case !agreed: // after that time, the feed notifies machines when the servers agree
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

// presentIn returns a function that reports whether a name belongs to a live member or an unrevoked machine.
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

// Holding returns the certificate state that a process reported, or the zero value if it has not reported.
func (r *LeaderState) Holding(name string) starling.Holding {
	r.certificates.mu.Lock()
	defer r.certificates.mu.Unlock()
	return r.certificates.of(name)
}

// Expiries returns the certificate expiries that the region's processes reported, unsorted. A shared certificate
// appears once per holder.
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

// stamp returns nodes with rpc.TagCertificates set on the servers. A server that has not reported to this leader keeps
// its previous tag.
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
