package node

import (
	"runtime"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWorkerAnnouncesItsTags(t *testing.T) {
	s := settings{worker: &WorkerBlock{Tags: map[string]string{"toolchain": "cuda"}}}
	if tags := s.memberTags(); tags["toolchain"] != "cuda" || tags[starling.TagArch] != runtime.GOARCH {
		t.Errorf("tags: %v", tags)
	}
}
