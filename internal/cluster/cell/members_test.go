package cell

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// The reference is a new tally, which has nothing cached.
func TestCountsFollowEveryChangeOfAMember(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		now, goal := time.Unix(1e9, 0), goalOf("web", 1)
		goal.Deploy.Targets, goal.Former = "pool == a", []string{"pool == b"}
		kept, members, reports := NewTally("us"), map[string]starling.Node{}, map[string]starling.MachineReport{}
		var draining []string
		for range 20 {
			name := fmt.Sprint("m", rapid.IntRange(0, 3).Draw(t, "machine"))
			_, present := members[name]
			switch action := rapid.IntRange(0, 3).Draw(t, "action"); {
			case action == 0 || !present:
				pool := rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "pool")
				members[name] = starling.Node{Name: name, Addr: pool + ":1", Alive: rapid.Bool().Draw(t, "alive"), Tags: map[string]string{"pool": pool}}
			case action == 1:
				reports[name] = starling.MachineReport{
					Node: name, App: "web", Generation: goal.Generation, State: starling.MachineHealthy, Running: starling.Digest{1}, RunningDeployment: "d1",
				}
			case action == 2:
				draining = []string{name}
			default:
				delete(members, name)
				delete(reports, name)
			}
			count := func(tally *Tally) any {
				tally.SetMembers(slices.SortedFunc(maps.Values(members), func(a, b starling.Node) int { return compareName(a, b.Name) }))
				tally.SetDraining(draining)
				for _, r := range reports {
					if _, err := tally.Record(r, now); err != nil {
						t.Fatal(err)
					}
				}
				merged, _ := tally.Count(goal, now)
				return merged
			}
			if got, want := count(kept), count(NewTally("us")); !reflect.DeepEqual(got, want) {
				t.Fatalf("got %+v\nwant %+v", got, want)
			}
		}
	})
}

func TestAnotherAppsMemberCausesNoRecount(t *testing.T) {
	tally, goal, nodes, now := NewTally("us"), goalOf("web", 1), machines(3), time.Unix(1e9, 0)
	goal.Deploy.Targets = "name == " + nodes[0].Name
	tally.SetMembers(nodes)
	tally.Count(goal, now)
	tally.SetMembers(nodes[:2])
	if tally.Count(goal, now.Add(time.Second)); !tally.apps["web"].countedAt.Equal(now) {
		t.Error("the app was counted again")
	}
}
