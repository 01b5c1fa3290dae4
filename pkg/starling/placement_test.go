package starling

import (
	"testing"

	"pgregory.net/rapid"
)

func TestAMachineIsATargetIfItRunsAProcess(t *testing.T) {
	targets := rapid.StringMatching(`|(role|zone) (== [ab]|!= [ab]|in \(a, "c,d"\))( and rack == [ab])?`)
	value := rapid.SampledFrom([]string{"a", "b", "c,d"})
	rapid.Check(t, func(t *rapid.T) {
		g := &Goal{Deploy: DeploySpec{Targets: targets.Draw(t, "app"), Processes: map[string]Process{
			"web": {Targets: targets.Draw(t, "web")}, "worker": {Targets: targets.Draw(t, "worker")},
		}}}
		n := &Node{Zone: value.Draw(t, "zone"), Rack: value.Draw(t, "rack"), Tags: map[string]string{"role": value.Draw(t, "role")}}
		matches := func(text string) bool {
			sel, err := StoredSelector(text)
			if err != nil {
				t.Fatal(err)
			}
			if again, err := StoredSelector(sel.String()); err != nil || again.Matches(n) != sel.Matches(n) {
				t.Fatalf("%q is written as %q: %v", text, sel, err)
			}
			return sel.Matches(n)
		}
		told, runsAny := GoalsIn([]*Goal{g}, "us")[0], false
		for name, p := range g.Deploy.Processes {
			want := matches(g.Deploy.Targets) && matches(p.Targets)
			_, has := told.On(n).Deploy.Processes[name]
			if runsAny = runsAny || want; (matches(told.Deploy.Targets) && has) != want || matches(g.Deploy.ProcessPlacement(name+".2")) != want {
				t.Fatalf("process %s is misplaced by %s", name, told.Deploy.Targets)
			}
		}
		if matches(g.Deploy.Placement()) != runsAny || told.Deploy.ProcessSet(n) != g.Deploy.ProcessSet(n) {
			t.Fatalf("servers and machines disagree about %s", told.Deploy.Targets)
		}
		_, err := ParseSelector(told.Deploy.Targets)
		if _, legacy := RuledSelector(told.Deploy.Targets); g.Deploy.HasProcessTargets() && (err == nil || legacy) {
			t.Fatalf("an agent of 0.7.0 reads %s, and would start all processes", told.Deploy.Targets)
		}
	})
}
