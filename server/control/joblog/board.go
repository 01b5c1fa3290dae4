// Package joblog holds the logs of builds and hooks in a leader's memory until the caches store them. It reads no clock
// and does no I/O.
package joblog

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/jobs/logtimes"
)

const (
	maxLogBytesPerJob = 5 << 20 // of all sections of a deployment's log
	maxLogJobs        = 256
	maxLogBytes       = 64 * maxLogBytesPerJob // of all logs, when another begins
)

// Board holds the logs that are being written, as far as this leader has them: in memory,
// for one term. Whoever writes keeps its text until it is stored, and sends the next
// leader what that lacks; a section that has ended is stored in the caches.
type Board struct {
	mu   sync.Mutex
	logs map[string]*liveLog // by deployment
}

// liveLog is the log of one deployment.
type liveLog struct {
	sections []*liveSection // in the order in which they began
	touched  time.Time
	changed  broadcast.Signal // notified at the next change
}

// liveSection is one build's or hook's text.
type liveSection struct {
	name    string
	lease   uint64 // under which it is written
	data    []byte // starling.MaxLogSectionBytes at most
	written int64  // bytes sent, those beyond the bound counted
	times   logtimes.Recorder
}

// whole reports whether nothing was left out.
func (s *liveSection) whole() bool { return s.written == int64(len(s.data)) }

// NewBoard returns an empty board.
func NewBoard() *Board { return &Board{logs: map[string]*liveLog{}} }

// Append adds what the holder of a lease sent from offset on and returns the offset to go on
// from: less than sent if this leader lacks what came before. A section belongs to one lease:
// whoever comes with a later one begins it anew, so a further run needs a further name.
func (b *Board) Append(id, section string, lease uint64, offset int64, data []byte, at time.Time) int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	l := b.logs[id]
	if l == nil {
		b.evict()
		l = &liveLog{}
		b.logs[id] = l
	}
	l.touched = at
	s := l.section(section)
	switch {
	case s == nil && len(l.sections) >= starling.MaxLogSections:
		return offset + int64(len(data)) // taken, and left out
	case s == nil:
		s = &liveSection{name: section, lease: lease}
		l.sections = append(l.sections, s)
	case lease < s.lease:
		return s.written // fenced by the caller in the same breath
	case lease > s.lease:
		*s = liveSection{name: section, lease: lease}
	}
	s.times.Add(max(offset, s.written), at) // also after a gap: what is then sent again has no known time
	if offset < 0 || offset > s.written {
		return s.written
	}
	if fresh := s.written - offset; fresh < int64(len(data)) {
		data = data[fresh:]
		s.written += int64(len(data))
		s.data = append(s.data, data[:min(len(data), l.room(), starling.MaxLogSectionBytes-len(s.data))]...)
		l.changed.Notify()
	}
	return s.written
}

func (l *liveLog) section(name string) *liveSection {
	if i := slices.IndexFunc(l.sections, func(s *liveSection) bool { return s.name == name }); i >= 0 {
		return l.sections[i]
	}
	return nil
}

// room is how many bytes more this log may take.
func (l *liveLog) room() int {
	n := maxLogBytesPerJob
	for _, s := range l.sections {
		n -= len(s.data)
	}
	return max(0, n)
}

func (b *Board) bytes() (n int) {
	for _, l := range b.logs {
		n += maxLogBytesPerJob - l.room()
	}
	return n
}

// evict makes room for one more log: the one that was longest untouched goes.
func (b *Board) evict() {
	for len(b.logs) >= maxLogJobs || b.bytes() >= maxLogBytes {
		var oldest string
		for id, l := range b.logs {
			if o := b.logs[oldest]; o == nil || l.touched.Before(o.touched) || (l.touched.Equal(o.touched) && id < oldest) {
				oldest = id
			}
		}
		delete(b.logs, oldest)
	}
}

// LiveCopy is a section as it is now. Its data only ever grows: what is there may be read.
type LiveCopy struct {
	name  string
	data  []byte
	whole bool
	times string
}

// Read returns the sections of a log and what is closed when there may be more; nil where
// this leader has nothing of it.
func (b *Board) Read(id string) ([]LiveCopy, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	l := b.logs[id]
	if l == nil {
		return nil, nil
	}
	out := make([]LiveCopy, len(l.sections))
	for i, s := range l.sections {
		out[i] = LiveCopy{s.name, s.data[:len(s.data):len(s.data)], s.whole(), s.times.Encode()}
	}
	return out, l.changed.Next()
}

// Times returns the encoded times of a section, or "" if this leader has none.
func (b *Board) Times(id, section string) string {
	live, _ := b.Read(id)
	if i := slices.IndexFunc(live, func(c LiveCopy) bool { return c.name == section }); i >= 0 {
		return live[i].times
	}
	return ""
}

// Ids lists the deployments whose logs are here.
func (b *Board) Ids() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := make([]string, 0, len(b.logs))
	for id := range b.logs {
		out = append(out, id)
	}
	slices.Sort(out)
	return out
}

// Unstored lists the sections of a log that have ended and are in memory only.
func (b *Board) Unstored(d *starling.Deployment) []Piece {
	live, _ := b.Read(d.ID)
	var out []Piece
	for _, p := range PiecesOf(d, live) {
		if p.Ended && p.Stored.IsZero() && len(p.Live) > 0 {
			out = append(out, p)
		}
	}
	return out
}

// Piece is one section of a deployment's log: in the leader's memory, in the caches, or
// both, or lost.
type Piece struct {
	Name   string
	Run    int    // of the build or the hook, from 1
	Live   []byte // what memory has
	Whole  bool   // which is all that there is so far
	Stored starling.Digest
	Ended  bool   // nothing will be added
	Times  string // for logtimes.Stamp
}

// PiecesOf lists the sections of a log in the order in which the first run of each began:
// builds by attempt, then hooks.
func PiecesOf(d *starling.Deployment, live []LiveCopy) []Piece {
	var out []Piece
	add := func(name func(run int) string, runs int, last starling.Digest, ended bool) {
		for n := 1; n <= runs; n++ {
			p := Piece{Name: name(n), Run: n, Stored: storedSection(d, name(n)), Ended: ended || n < runs, Times: d.LogTimes[name(n)]}
			if n == runs && !last.IsZero() {
				p.Stored = last
			}
			for _, c := range live {
				if c.name == p.Name {
					p.Live, p.Whole, p.Times = c.data, c.whole, c.times
				}
			}
			out = append(out, p)
		}
	}
	add(starling.BuildSection, d.Attempt, d.BuildLog, d.Phase != starling.PhaseBuilding)
	hooks := slices.Clone(d.Hooks)
	slices.SortStableFunc(hooks, func(a, b starling.HookRun) int { return cmp.Compare(a.First, b.First) })
	for i := range hooks {
		h := &hooks[i]
		add(func(n int) string { return starling.HookSection(h.Name(), n) }, h.Attempt, h.Log, h.State != starling.HookRunning)
	}
	return out
}

func storedSection(d *starling.Deployment, name string) starling.Digest {
	for _, s := range d.Logs {
		if s.Name == name {
			return s.Log
		}
	}
	return starling.Digest{}
}
