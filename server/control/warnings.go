package control

import (
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// MaxToldWarnings bounds the warnings of each kind that a region sends to others. maxToldKinds bounds the number of kinds.
const (
	MaxToldWarnings = 8
	maxToldKinds    = 16
)

// Absent lists the active, non-ephemeral machines that no cell sees, ordered by cell and slot. known is false early in
// a term, before the cells have reported.
func (b *CellBoard) Absent(now time.Time) (names []string, known bool) {
	if !b.Known(now) {
		return nil, false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range SortedKeys(b.cells) {
		c := b.cells[name]
		for slot, m := range c.machines {
			if b.missing(c, slot, now) && m.Standing == starling.StandingActive && !m.Ephemeral() {
				names = append(names, m.Name)
			}
		}
	}
	return names, true
}

// Unseen lists the machines that are missing from the reports of their cells. It omits cells that do not report.
func (b *CellBoard) Unseen() (all []*starling.Machine) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.cells {
		for _, slot := range c.irregularSlots() {
			if !c.unseen(slot) {
				continue
			}
			if m := c.machines[slot]; len(c.accepted) > 0 && m.Standing != starling.StandingRevoked {
				all = append(all, m)
			}
		}
	}
	return all
}

// Warnings returns one warning that covers all absent machines, or nil.
func (b *CellBoard) Warnings(now time.Time) []starling.Warning {
	w := starling.Warning{Kind: starling.WarningMachineAbsent}
	switch names, _ := b.Absent(now); len(names) {
	case 0:
		return nil
	case 1:
		w.Subject, w.Text = names[0], fmt.Sprintf("machine %s is absent", names[0])
		w.Hint = "start its agent and it will catch up; if it is permanently gone: `starling node remove " + names[0] + "`"
	default:
		w.Subject, w.Text = "machines", fmt.Sprintf("%s are absent: %s", CountMachines(len(names)), Named(names, ""))
		w.Hint = "`starling node list` shows them all. Start their agents and they will catch up; if one is permanently gone: `starling node remove NAME`"
	}
	return []starling.Warning{w}
}

// Warnings lists the live caches that are short of room, by name.
func (b *CacheBoard) Warnings() []starling.Warning {
	b.mu.Lock()
	defer b.mu.Unlock()
	var out []starling.Warning
	for _, name := range b.live {
		short := b.words[name].short
		if short == nil {
			continue
		}
		how := "almost full"
		if short.Full {
			how = "full"
		}
		w := starling.Warning{
			Kind: starling.WarningCacheFull, Subject: name,
			Text: fmt.Sprintf("cache %s is %s of artifacts that are in use", name, how), Hint: "raise its `cache.max_bytes`, or add a cache",
		}
		if short.Disk {
			w.Text, w.Hint = fmt.Sprintf("the disk of cache %s is %s", name, how), "free up disk space, or add a cache"
		}
		out = append(out, w)
	}
	return out
}

// BoundWarnings truncates the warnings exchanged between regions. Both sender and receiver apply it. The limit is per
// kind, so that one kind cannot displace another.
func BoundWarnings(all []starling.Warning, region string) []starling.Warning {
	var out []starling.Warning
	told := map[starling.WarningKind]int{}
	for _, w := range all {
		if w.Kind == starling.WarningJob || w.Kind == starling.WarningPush || w.Kind == starling.WarningNotification {
			continue // only counted, because they may name private apps
		}
		if n := told[w.Kind]; n == MaxToldWarnings || n == 0 && len(told) == maxToldKinds {
			continue
		}
		told[w.Kind]++
		out = append(out, starling.Warning{
			Kind: starling.WarningKind(starling.Clip(string(w.Kind), 63)), Region: region, Subject: starling.Clip(w.Subject, MaxToldReasonBytes),
			Text: starling.Clip(w.Text, 2*MaxToldReasonBytes), Hint: starling.Clip(w.Hint, 2*MaxToldReasonBytes),
		})
	}
	return out
}

// Warnings lists the warnings of the other regions seen within RegionSeenWithin, sorted by region.
func (d *Directories) Warnings(now time.Time) []starling.Warning {
	d.mu.Lock()
	defer d.mu.Unlock()
	var out []starling.Warning
	for _, name := range SortedKeys(d.regions) {
		if n := d.regions[name]; now.Sub(n.seen) < RegionSeenWithin {
			out = append(out, n.directory.Warnings...)
			out = append(out, omissionWarnings(name, &n.directory)...)
		}
	}
	return out
}

// warningOmitted says that another region has more warnings or unhealthy apps than it sends.
const warningOmitted starling.WarningKind = "omitted"

func omissionWarnings(region string, dir *rpc.Directory) (out []starling.Warning) {
	add := func(n int, what string) {
		if n > 0 {
			out = append(out, starling.Warning{
				Kind: warningOmitted, Region: region, Subject: what, Text: fmt.Sprintf("%s that are not listed here: %d", what, n),
				Hint: "`starling status --full --region " + region + "` lists them",
			})
		}
	}
	add(dir.OmittedAilments, "unhealthy apps")
	add(dir.OmittedWarnings, "warnings")
	return out
}

var regionalCommandRE = regexp.MustCompile("`starling (node (list|status|drain|undrain|cordon|revoke|remove|token)|cell list|server force-leave)[^`]*")

// RemoteHint returns a warning's hint with commands that work at the address of any region.
func RemoteHint(w starling.Warning) string {
	return regionalCommandRE.ReplaceAllStringFunc(w.Hint, func(command string) string { return command + " --region " + w.Region })
}

// boundRemarks limits the remarks in a report of a cell or a region, and drops those with impossible counts.
func boundRemarks(groups []starling.RemarkGroup, region string) (out []starling.RemarkGroup) {
	const maxNodeBytes = 63
	for _, g := range groups[:min(len(groups), starling.MaxRemarkCauses)] {
		if g.Machines > 0 && g.Machines <= math.MaxInt32 {
			g.Region, g.Node = region, starling.Clip(g.Node, maxNodeBytes)
			g.Cause, g.Text = cell.ClipCode(g.Cause), starling.Clip(g.Text, starling.MaxRemarkBytes)
			out = append(out, g)
		}
	}
	return out
}

// remarks merges those of all regions, while the deployment rolls out.
func (c *Deciding) remarks() (all []starling.RemarkGroup) {
	if c.Dep.Phase != starling.PhaseRollingOut {
		return nil
	}
	for _, p := range c.Dep.Regions {
		if r, ok := c.report(p.Name); ok && c.Obs.Now.Sub(r.At) < RegionSeenWithin {
			all = starling.AddRemarks(all, r.Remarks...)
		}
	}
	return all
}

// remarkLines returns one line for each cause.
func (c *Deciding) remarkLines() (lines []string) {
	for _, r := range c.remarks() {
		lines = append(lines, strings.Join(strings.Fields(r.String()), " "))
	}
	return lines
}
