package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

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

func (s *Service) Ailments() []starling.Ailment {
	t := s.replica.LeaderTerm()
	if t == nil {
		return nil
	}
	v := s.replica.View()
	all := t.State.AllAilments(v, t.Now())
	for i, a := range all {
		if a.Rollback != "" && s.gaveUp(v, a.App, true, nil) != "" { // the cause is not in the release
			all[i].Rollback = ""
		}
	}
	return all
}

// ailmentText describes in one sentence why an app is unhealthy.
func ailmentText(a *starling.Ailment, now time.Time) string {
	var nodes, reasons []string // machines with the same reason are named together
	for _, f := range a.Samples {
		reason := strings.TrimSuffix(strings.Join(strings.Fields(f.ReasonWithin(300)), " "), ".")
		if i := slices.Index(reasons, reason); i >= 0 {
			nodes[i] += ", " + f.Node
			continue
		}
		nodes, reasons = append(nodes, f.Node), append(reasons, reason)
	}
	for i := range nodes {
		nodes[i] += ": " + reasons[i]
	}
	return fmt.Sprintf("App %s is unhealthy on %d of %s in %s for %s: %s.", a.App, a.Machines, control.CountMachines(a.Targets), a.Region,
		control.Brief(max(0, now.Sub(a.Since)).Truncate(time.Second)), cmp.Or(strings.Join(nodes, "; "), "no machine details reported"))
}

// explainNodes names the worker of a failed build. If d is in progress, has failed or has left machines behind, it also
// adds the current shortages and wrong clocks in its regions.
func (s *Service) explainNodes(d *starling.Deployment, w *starling.Why) {
	if worker := d.FailedWorker(); worker != "" {
		w.NodeNotes = append(w.NodeNotes, "The build ran on worker "+worker+".")
	}
	t := s.replica.LeaderTerm()
	if t == nil || d.Phase.Terminal() && d.Phase != starling.PhaseFailed && d.Machines.Broken == 0 {
		return
	}
	local := t.State.HostFaults(s.replica.View(), t.Now()).Warnings()
	for i := range local {
		local[i].Region = s.replica.Region
	}
	for _, warning := range append(local, t.State.Dirs.Warnings(t.Now())...) {
		takesPart := warning.Region == d.Home || slices.ContainsFunc(d.Regions, func(p starling.Placing) bool { return p.Name == warning.Region })
		if warning.Kind == starling.WarningHostFault && takesPart {
			w.NodeNotes = append(w.NodeNotes, fmt.Sprintf("In region %s, %s.", warning.Region, warning.Text))
		}
	}
}
