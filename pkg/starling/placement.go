package starling

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// placementPrefix begins the text of a selector with alternatives. A JSON array follows: the app's targets, then those of its
// processes. Only Placement writes this form. Agents of 0.7.0 cannot read it, so they never start a process on the wrong machine.
const placementPrefix = "any "

// HasProcessTargets reports whether a process runs on only some of the app's machines.
func (d *DeploySpec) HasProcessTargets() bool {
	for _, p := range d.Processes {
		if p.Targets != "" {
			return true
		}
	}
	return false
}

// Placement returns, for StoredSelector, the machines that run any part of the app.
func (d *DeploySpec) Placement() string {
	if !d.HasProcessTargets() || d.Targets == StoppedTargets || strings.HasPrefix(d.Targets, placementPrefix+"[") {
		return d.Targets
	}
	var alternatives []string
	for _, p := range d.Processes {
		alternatives = append(alternatives, p.Targets)
	}
	slices.Sort(alternatives)
	return placementText(d.Targets, slices.Compact(alternatives))
}

func placementText(targets string, alternatives []string) string {
	text, _ := json.Marshal(append([]string{targets}, alternatives...)) // strings always marshal
	return placementPrefix + string(text)
}

// parsePlacement reads the result of Placement, and reports whether s has that form.
func parsePlacement(s string) (Selector, bool) {
	var texts []string
	if list, ok := strings.CutPrefix(s, placementPrefix); !ok || len(s) > MaxSelectorBytes || json.Unmarshal([]byte(list), &texts) != nil || len(texts) < 2 {
		return Selector{}, false
	}
	all := make(AnyOf, len(texts))
	for i, text := range texts {
		var err error
		if all[i], err = StoredSelector(text); err != nil {
			return Selector{}, false
		}
	}
	return Selector{terms: all[0].terms, alternatives: all[1:]}, true
}

// ProcessPlacement returns, for StoredSelector, the machines that run a process or one of its copies. Any other name gives Placement.
func (d *DeploySpec) ProcessPlacement(part string) string {
	name, _, _ := strings.Cut(part, ".")
	if p, ok := d.Processes[name]; ok {
		return (&DeploySpec{Targets: d.Targets, Processes: map[string]Process{name: p}}).Placement()
	}
	return d.Placement()
}

// ProcessesOn returns the sorted names of the processes whose own targets match a machine.
func (d *DeploySpec) ProcessesOn(n *Node) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d.Processes)), func(name string) bool {
		sel, err := ParseSelector(d.Processes[name].Targets)
		return err != nil || !sel.Matches(n)
	})
}

// On returns the goal with only the processes that a machine runs. It returns g itself if that is all of them, or none.
func (g *Goal) On(n *Node) *Goal {
	if g == nil || !g.Deploy.HasProcessTargets() {
		return g
	}
	names := g.Deploy.ProcessesOn(n)
	if len(names) == 0 || len(names) == len(g.Deploy.Processes) {
		return g
	}
	own := *g
	own.Deploy.Processes = map[string]Process{}
	for _, name := range names {
		own.Deploy.Processes[name] = g.Deploy.Processes[name]
	}
	serves := func(d *DeploySpec) bool {
		return slices.ContainsFunc(d.Parts(), func(p Part) bool { return p.Serves() })
	}
	if serves(&g.Deploy) && !serves(&own.Deploy) { // no load balancer may list this machine
		own.Deploy.Hooks.Register, own.Deploy.Hooks.Deregister = nil, nil
	}
	return &own
}

// ProcessSet returns the names of the processes that a machine runs, as one string. It is empty if all machines of the app run the same ones.
func (d *DeploySpec) ProcessSet(n *Node) string {
	if !d.HasProcessTargets() {
		return ""
	}
	return strings.Join(d.ProcessesOn(n), "+")
}

// KeepProcessTargets gives each process the targets that it has in another spec, if that has the process.
func (d *DeploySpec) KeepProcessTargets(of *DeploySpec) {
	d.Processes = maps.Clone(d.Processes)
	for name, p := range d.Processes {
		if other, ok := of.Processes[name]; ok {
			p.Targets = other.Targets
			d.Processes[name] = p
		}
	}
}

// SameProcessTargets reports whether the processes that both specs have also have the same targets.
func (d *DeploySpec) SameProcessTargets(o *DeploySpec) bool {
	for name, p := range d.Processes {
		if other, ok := o.Processes[name]; ok && other.Targets != p.Targets {
			return false
		}
	}
	return true
}

// WithoutScale clears the settings that decide only where, when and how often a release's programs run.
func (d DeploySpec) WithoutScale() DeploySpec {
	d.Jobs = nil
	d.mapProcesses(func(p Process) Process {
		p.Count, p.Targets = 0, ""
		return p
	})
	return d
}

func (d *DeploySpec) checkProcessTargets() error {
	for _, name := range slices.Sorted(maps.Keys(d.Processes)) {
		if _, err := ParseSelector(d.Processes[name].Targets); err != nil {
			return inProcess(name, err)
		}
	}
	if len(d.Placement()) > MaxSelectorBytes {
		return WithHint("deploy.process", "select machines by a tag", "the targets of the app and its processes are longer than %d bytes together", MaxSelectorBytes)
	}
	return nil
}
