package swarm

import (
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// changingCell returns a peer with some downloads, and a function that removes a member from all of them or adds it again.
func changingCell(downloads int) (*Peer, func()) {
	members := cell(1500, 3, 12)
	p := New(Config{Self: members[1].Name})
	for i := range downloads {
		p.Step(0, Begin{Artifact: starling.Digest{byte(i)}, Chunks: equalChunks(17, 1<<20)})
	}
	changes := 0
	return p, func() {
		changes++
		for _, d := range p.downloads {
			p.Step(0, Members{Artifact: d.artifact, Members: members[changes%2:]})
		}
	}
}

func TestSharedMembersAllocateLittle(t *testing.T) {
	const downloads = 20
	_, change := changingCell(downloads)
	if n := testing.AllocsPerRun(4, change); n > 4*downloads {
		t.Errorf("%.0f allocations for %d downloads", n, downloads)
	}
}

func TestMembersSentAgainAreReadAgain(t *testing.T) {
	p, _ := changingCell(2)
	members := make([]Member, 1)
	for _, name := range []string{"a", "b"} {
		members[0].Name = name
		for _, d := range p.downloads {
			p.Step(0, Members{Artifact: d.artifact, Members: members})
		}
		if p.peers[name] == nil || slices.ContainsFunc(p.sources, func(s *source) bool { return s.wanted != (s.name == name) }) {
			t.Errorf("%s is not the only neighbour", name)
		}
	}
}

func BenchmarkMembers(b *testing.B) {
	_, change := changingCell(20)
	b.ReportAllocs()
	for b.Loop() {
		change()
	}
}
