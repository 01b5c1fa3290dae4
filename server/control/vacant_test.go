package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/raftfsm"
)

// Programs of level 2 forget that a deployment may end without a machine.
func TestAllowEmptyNeedsLevel3(t *testing.T) {
	c, err := raftfsm.NewCommand(raftfsm.TypeSubmit, time.Now(), "", raftfsm.Submit{AllowEmpty: true})
	if err != nil || c.Needs() != raftfsm.LevelAllowEmpty {
		t.Errorf("level %d, %v", c.Needs(), err)
	}
}
