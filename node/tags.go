package node

import (
	"maps"
	"runtime"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// addArchTag adds the machine's architecture to its tags, unless its own tags leave no room.
func addArchTag(s *settings) error {
	if s.machine == nil {
		return nil
	}
	machine := *s.machine
	machine.Tags = map[string]string{starling.TagArch: runtime.GOARCH}
	maps.Copy(machine.Tags, s.machine.Tags)
	if raftfsm.CheckMachineTags(machine.Tags) == nil {
		s.machine = &machine
	}
	return nil
}

// memberTags returns the tags of a server, cache or worker.
func (s *settings) memberTags() map[string]string {
	tags := map[string]string{}
	if s.worker != nil {
		maps.Copy(tags, s.worker.Tags)
		tags[starling.TagArch] = runtime.GOARCH
	}
	if s.upgradeKeyFile != "" {
		tags[starling.TagSelfUpgrade] = "true"
	}
	if len(tags) == 0 {
		return nil
	}
	return tags
}
