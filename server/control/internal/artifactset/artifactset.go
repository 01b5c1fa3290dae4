// Package artifactset tracks which artifacts have changed, so that a leader need not examine all of them in each round.
package artifactset

import (
	"bytes"

	"github.com/starlingdeploy/starling/internal/base/sorteddiff"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Changes collects the artifacts that a reader has to examine again.
type Changes struct {
	All  bool
	Some map[starling.Digest]bool
}

// maxChangedArtifacts bounds a Changes whose reader is not running.
const maxChangedArtifacts = 1 << 14

// Add notes that an artifact has changed. Beyond maxChangedArtifacts, all count as changed.
func (c *Changes) Add(artifact starling.Digest) {
	if c.All = c.All || len(c.Some) >= maxChangedArtifacts; c.All {
		return
	}
	if c.Some == nil {
		c.Some = map[starling.Digest]bool{}
	}
	c.Some[artifact] = true
}

// MoveTo adds the changes to another collection, and forgets them.
func (c *Changes) MoveTo(other *Changes) {
	other.All = other.All || c.All
	for artifact := range c.Some {
		other.Add(artifact)
	}
	*c = Changes{}
}

// Differing returns those that only one of two sorted lists has.
func Differing(old, next []starling.Digest) (out []starling.Digest) {
	for i, j := range sorteddiff.Pairs(old, next, func(a, b *starling.Digest) int { return Compare(*a, *b) }) {
		if i < 0 {
			out = append(out, next[j])
		} else if j < 0 {
			out = append(out, old[i])
		}
	}
	return out
}

// Compare orders digests by their bytes.
func Compare(a, b starling.Digest) int { return bytes.Compare(a[:], b[:]) }
