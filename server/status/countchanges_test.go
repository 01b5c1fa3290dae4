package status

import (
	"reflect"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

func TestOnlyChangedCountsAreSent(t *testing.T) {
	log, copies := new(countLog), new(countCopies)
	for _, step := range []struct {
		name   string
		counts map[string]rpc.AppCount
		sent   int
	}{
		{"first", map[string]rpc.AppCount{"a": {}, "b": {}}, 2},
		{"same", map[string]rpc.AppCount{"a": {}, "b": {}}, 0},
		{"added", map[string]rpc.AppCount{"a": {}, "b": {}, "c": {}}, 1},
		{"changed", map[string]rpc.AppCount{"a": {Frozen: "x"}, "b": {}, "c": {}}, 1},
		{"removed", map[string]rpc.AppCount{"b": {}, "c": {}}, 2},
		{"new leader", map[string]rpc.AppCount{"b": {}}, 1},
	} {
		if step.name == "new leader" {
			log = new(countLog)
		}
		log.since("", 0, step.counts) // another server asks first
		base := copies.get("us")
		changes := log.since(base.Log, base.Index, step.counts)
		if got := copies.apply("us", base, changes); len(changes.Apps) != step.sent || !reflect.DeepEqual(got, step.counts) {
			t.Errorf("%s: %d counts were sent, which give %v", step.name, len(changes.Apps), got)
		}
	}
}
