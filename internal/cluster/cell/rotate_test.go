package cell

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

// A speaker that a restored region does not know registers again, while it still remembers the key of before.
func TestASpeakerRotatesToNoKeyThatIsOlderThanItsPlace(t *testing.T) {
	const restored = 1 << 32
	b := &Brain{now: time.Unix(1, 0), place: Place{Version: restored}, speaker: &speakerState{speaking: true}}
	b.learnRoster(&rpc.CellNews{Version: 40, KeyEpoch: 3, Key: []byte("lost")})
	if b.rotate(); len(b.out) > 0 {
		t.Fatalf("%+v", b.out)
	}
	b.rotated(Rotated{Epoch: 3}) // one that was under way
	b.now = b.now.Add(rotateAgain)
	b.learnRoster(&rpc.CellNews{Version: restored, KeyEpoch: 1, Key: []byte("restored")})
	if b.rotate(); len(b.out) != 1 || string(b.out[0].(RotateKey).Key) != "restored" {
		t.Errorf("%+v", b.out)
	}
}
