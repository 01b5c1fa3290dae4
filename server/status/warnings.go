package status

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/ingress"
)

// warningSources lists the functions that produce warnings. Each reads only memory, also runs on followers, and
// leaves Region empty.
func (s *Service) warningSources() []func() []starling.Warning {
	return append([]func() []starling.Warning{s.reportedWarnings, s.memberWarnings, s.conflictWarnings, s.cfg.Fleet.VersionWarnings, s.cfg.Fleet.ExpiryWarnings, s.replica.Trail.Warnings, s.cfg.Backup.Warnings, s.cfg.Deploy.LimitWarnings}, s.cfg.Warnings...)
}

// Warnings implements httpapi.Status. It returns this region's warnings, followed on the leader by those of other regions.
func (s *Service) Warnings() []starling.Warning {
	out := s.LocalWarnings()
	if t := s.replica.LeaderTerm(); t != nil {
		for _, w := range t.State.Dirs.Warnings(t.Now()) {
			w.Hint = control.RemoteHint(w)
			out = append(out, w)
		}
	}
	return out
}

func (s *Service) LocalWarnings() []starling.Warning {
	var out []starling.Warning
	for _, source := range s.warningSources() {
		for _, w := range source() {
			w.Region = s.replica.Region
			out = append(out, w)
		}
	}
	slices.SortStableFunc(out, func(a, b starling.Warning) int { return cmp.Compare(a.Kind, b.Kind) })
	return out
}

// reportedWarnings returns the warnings derived from cache and cell reports to the leader.
func (s *Service) reportedWarnings() []starling.Warning {
	t := s.replica.LeaderTerm()
	if t == nil {
		return nil
	}
	out := slices.Concat(t.State.Caches.Warnings(), t.State.AbsentWarnings(t.Now()), t.State.UnreachableWarnings(t.Now()), t.State.WorkerWarnings(t.Now()))
	out = append(out, t.State.HostFaults(s.replica.View(), t.Now()).Warnings()...)
	return append(out, control.BrokenWarnings(t.State.BrokenNodes(t.Now()), out)...)
}

// memberWarnings warns about servers, caches and workers that gossip reports as failed.
func (s *Service) memberWarnings() []starling.Warning {
	var out []starling.Warning
	forgotten := s.replica.ForgottenServers(s.replica.Members.Members())
	for _, n := range s.cfg.Fleet.MemberStatuses() {
		if n.Alive || len(n.Roles) == 0 || s.cfg.Left != nil && s.cfg.Left(n.Name) {
			continue
		}
		remedy, removal := "start it", "server force-leave"
		if slices.ContainsFunc(forgotten, func(f starling.Node) bool { return f.Name == n.Name }) { // force-leave finds only members of gossip
			removal = "operator raft remove-peer"
		}
		if s.replica.IsRemovedServer(n.Node) { // possibly by autopilot, without anyone noticing
			remedy = "it was removed from Raft, so the region has one server fewer"
		}
		out = append(out, starling.Warning{
			Kind: starling.WarningMemberAbsent, Subject: n.Name, Text: fmt.Sprintf("%s %s is absent", n.Roles[0], n.Name),
			Hint: remedy + "; if it is permanently gone: `starling " + removal + " " + n.Name + "`",
		})
	}
	return out
}

// conflictWarnings names the apps homed here that have replaced another region's, or still share their name with one,
// or list a host name that another app has.
func (s *Service) conflictWarnings() (out []starling.Warning) {
	if t := s.replica.LeaderTerm(); t != nil {
		out = t.State.Conflicts.Warnings(s.replica.View(), s.replica.Leader().HTTP)
	}
	apps := s.replica.Apps()
	claims := ingress.ClaimsOf(apps)
	for _, a := range apps {
		if len(a.HostsAt) > 0 && a.Home == s.replica.Region {
			out = append(out, claims.Warnings(a, s.replica.View().PrivacyKey)...)
		}
		if a.Displaced != "" && a.Home == s.replica.Region {
			out = append(out, starling.Warning{
				Kind: starling.WarningNameConflict, Subject: a.Name,
				Text: fmt.Sprintf("app %s has replaced one that region %s created with the same name", a.Name, a.Displaced),
				Hint: "apply the app file that you want to keep, and check its secrets",
			})
		}
	}
	return out
}
