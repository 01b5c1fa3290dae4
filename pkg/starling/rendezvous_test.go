package starling_test

import (
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Losing a name moves only its own share; every name gets about its share.
func TestRendezvous(t *testing.T) {
	names := []string{"c1", "c2", "c3", "c4"}
	count := map[string]int{}
	for i := range 4000 {
		key := starling.DigestOf([]byte(fmt.Sprint(i)))
		first := starling.Rendezvous(key, names, 2)
		count[first[0]]++
		without := starling.Rendezvous(key, []string{"c1", "c2", "c4"}, 2)
		if first[0] != "c3" && without[0] != first[0] {
			t.Fatalf("losing c3 moved a key from %s to %s", first[0], without[0])
		}
		if first[0] == "c3" && without[0] != first[1] {
			t.Fatalf("the second of %v must take over, not %s", first, without[0])
		}
	}
	for name, n := range count {
		if n < 850 || n > 1150 {
			t.Errorf("%s is first for %d of 4000 keys", name, n)
		}
	}
	if got := starling.Rendezvous(starling.Digest{}, names, 9); len(got) != 4 {
		t.Errorf("asking for more than all gives %d names", len(got))
	}
}
