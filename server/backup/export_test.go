package backup

import (
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func Retained(v raftfsm.View) (copied, kept []starling.Digest) {
	for _, x := range wanted(v) {
		copied = append(copied, x.digest)
	}
	for _, x := range foreign(v) {
		kept = append(kept, x.digest)
	}
	return copied, kept
}
