package engine

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/builds/dockerfile"
)

const (
	idChars      = 11 // of an image's ID, as old versions print it
	maxUsedIDs   = 10_000
	maxLineBytes = 64 << 10 // of a line that has not ended
)

// steps follows buildah's output, because it has no other way to report which step runs and which cached layers it used.
// A step that imitates those lines only affects its own app.
type steps struct {
	used    map[string]bool          // IDs of the images that this job has used
	pending []dockerfile.Instruction // that have not begun
	running dockerfile.Instruction   // zero if it is not in the file
	tail    []byte
}

var (
	stepIDRE    = regexp.MustCompile(fmt.Sprintf(`--> (?:Using cache )?([0-9a-f]{%d})`, idChars))
	stepStartRE = regexp.MustCompile(`(?m)^(?:\[\d+/\d+\] )?STEP \d+(?:/\d+)?: (.*)$`)
	flagsRE     = regexp.MustCompile(`\s+(--\S+\s+)*`) // they may have pinned names
)

func (s *steps) Write(p []byte) (int, error) {
	s.tail = append(s.tail, p...)
	lines := s.tail[:bytes.LastIndexByte(s.tail, '\n')+1]
	for _, match := range stepIDRE.FindAllSubmatch(lines, max(0, maxUsedIDs-len(s.used))) {
		s.used[string(match[1])] = true
	}
	for _, match := range stepStartRE.FindAllSubmatch(lines, -1) {
		s.running = dockerfile.Instruction{}
		begun := flagsRE.ReplaceAllString(string(match[1]), " ")
		if i := slices.IndexFunc(s.pending, func(in dockerfile.Instruction) bool {
			return strings.HasPrefix(begun, flagsRE.ReplaceAllString(strings.TrimSpace(in.Text()), " "))
		}); i >= 0 {
			s.running = s.pending[i]
			s.pending = slices.Delete(s.pending, i, i+1)
		}
	}
	s.tail = append(s.tail[:0], s.tail[max(len(lines), len(s.tail)-maxLineBytes):]...)
	return len(p), nil
}
