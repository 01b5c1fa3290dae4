package control

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/host/selftest"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/cells"
)

// hostBoard holds what nodes of all roles report about their hosts. No decision reads it.
type hostBoard struct {
	mu    sync.Mutex
	hosts HostFaults // with offsets from the term's clock; pruned together with the certificateBoard
}

// HostFaults maps nodes to their shortages and clock offsets.
type HostFaults map[string]hostFault

type hostFault struct {
	shortage selftest.Shortage
	offset   time.Duration
}

func (h hostFault) wrongClock() bool { return h.offset.Abs() > selftest.ClockTolerance }

func (b *hostBoard) record(node string, report *rpc.CertificateReport, now time.Time) {
	h := hostFault{selftest.Shortage(report.Shortage), report.Clock.Sub(now)}
	if text, _ := h.shortage.Describe(); text == "" {
		h.shortage = ""
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.hosts == nil {
		b.hosts = HostFaults{}
	}
	b.hosts[node] = h
}

func (b *hostBoard) forget(node string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.hosts, node)
}

// faults returns the hosts that have a shortage or a wrong clock. If most clocks disagree with the leader's, their median counts as correct.
func (b *hostBoard) faults() HostFaults {
	b.mu.Lock()
	defer b.mu.Unlock()
	var offsets []time.Duration
	for _, h := range b.hosts {
		if h.wrongClock() {
			offsets = append(offsets, h.offset)
		}
	}
	var correct time.Duration
	if 2*len(offsets) > len(b.hosts) {
		offsets = append(offsets, make([]time.Duration, len(b.hosts)-len(offsets))...)
		slices.Sort(offsets)
		correct = offsets[len(offsets)/2]
	}
	out := HostFaults{}
	for node, h := range b.hosts {
		if h.offset -= correct; h.wrongClock() || h.shortage != "" {
			out[node] = h
		}
	}
	return out
}

// HostFaults returns the region's live nodes that lack a resource or have a wrong clock.
func (r *LeaderState) HostFaults(v raftfsm.View, now time.Time) HostFaults {
	all, members := r.hosts.faults(), r.nodes()
	maps.DeleteFunc(all, func(name string, _ hostFault) bool {
		if m, ok := v.Machine(name); ok && r.Cells.PresenceOf(m, now) == cells.Present {
			return false
		}
		return !slices.ContainsFunc(members, func(n starling.Node) bool { return n.Name == name && n.Alive })
	})
	return all
}

// hostFaultText returns the text to append to a failure's reason: the shortages and wrong clocks of the home's broken machines.
func (c *Deciding) hostFaultText() string {
	report, ok := c.fullReport(c.Dep.Home)
	if !ok || c.Obs.hosts == nil {
		return ""
	}
	faults := c.Obs.hosts.faults()
	maps.DeleteFunc(faults, func(node string, _ hostFault) bool {
		return !slices.ContainsFunc(report.Faults, func(g starling.FaultGroup) bool { return slices.Contains(g.Names, node) })
	})
	var text strings.Builder
	for _, w := range faults.Warnings() {
		text.WriteString("; " + w.Text)
	}
	return text.String()
}

// Of describes the faults of one node, or returns "".
func (all HostFaults) Of(node string) string {
	var clauses []string
	if text, _ := all[node].shortage.Describe(); text != "" {
		clauses = append(clauses, "it has "+text)
	}
	if h := all[node]; h.wrongClock() {
		clauses = append(clauses, "its clock is "+selftest.OffsetText(h.offset))
	}
	return strings.Join(clauses, "; ")
}

// Warnings returns one warning for each kind of fault.
func (all HostFaults) Warnings() (out []starling.Warning) {
	byShortage := map[selftest.Shortage][]string{}
	var wrongClocks []string
	for _, node := range slices.Sorted(maps.Keys(all)) {
		if s := all[node].shortage; s != "" {
			byShortage[s] = append(byShortage[s], node)
		}
		if all[node].wrongClock() {
			wrongClocks = append(wrongClocks, node)
		}
	}
	for _, s := range slices.Sorted(maps.Keys(byShortage)) {
		text, hint := s.Describe()
		out = append(out, hostWarning(byShortage[s], text, hint))
	}
	if len(wrongClocks) > 0 {
		out = append(out, hostWarning(wrongClocks, "a wrong clock", "synchronise it with NTP; `starling node list` shows the offset"))
	}
	return out
}

func hostWarning(nodes []string, text, hint string) starling.Warning {
	w := starling.Warning{Kind: starling.WarningHostFault, Subject: nodes[0], Text: "node " + nodes[0] + " has " + text, Hint: hint}
	if len(nodes) > 1 {
		w.Subject, w.Text = "nodes", fmt.Sprintf("%d nodes have %s: %s", len(nodes), text, Named(nodes, ""))
	}
	return w
}
