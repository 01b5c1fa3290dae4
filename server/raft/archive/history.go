package archive

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// History says how much of the past a region keeps.
type History struct {
	// Keep is how many ended deployments of this region's apps stay, the newest first;
	// default DefaultHistoryKeep, MaxHistoryKeep at most. Of each other region's apps
	// MaxHistoryCopies stay here, and all at home.
	Keep int
	// MaxAge is how long a deployment stays in the archive, counted from its creation; 0: as
	// long as Keep says.
	MaxAge time.Duration
	// Recent is how many of them stay as records, the others go into the archive; default
	// and maximum MaxHistoryRecent. In both a retry finds its deployment by its idempotency key.
	Recent int
}

// Bounds of History.
const (
	DefaultHistoryKeep = 100_000
	MaxHistoryKeep     = 1_000_000
	MaxHistoryCopies   = 10_000
	MaxHistoryRecent   = 9_000 // with a segment more under raftfsm.MaxEndedDeployments

	// recentCopies stay as records of each other region's apps: a record may take 7 kB of memory.
	recentCopies = 1_000
)

func (h *History) SetDefaults() error {
	if h.Keep == 0 {
		h.Keep = DefaultHistoryKeep
	}
	if h.Recent == 0 {
		h.Recent = MaxHistoryRecent
	}
	return h.Check()
}

// Check refuses what is out of bounds.
func (h *History) Check() error {
	switch {
	case h.Keep < 0 || h.Keep > MaxHistoryKeep:
		return starling.Invalidf("server.history.keep", "%d is not between 1 and %d", h.Keep, MaxHistoryKeep)
	case h.MaxAge < 0 || h.MaxAge > 0 && h.MaxAge < time.Hour:
		return starling.Invalidf("server.history.max_age", "%s is less than an hour", h.MaxAge)
	case h.Recent < 0 || h.Recent > MaxHistoryRecent:
		return starling.Invalidf("server.history.recent", "%d is not between 1 and %d", h.Recent, MaxHistoryRecent)
	}
	return nil
}

// Next returns the next command that keeps the history of a region in bounds, none if it is.
func (h *History) Next(v raftfsm.View, region string, now time.Time) (raftfsm.Type, any, error) {
	var before time.Time
	if h.MaxAge > 0 {
		before = now.Add(-h.MaxAge)
	}
	for _, home := range v.Homes() {
		recent, keep := min(h.Recent, h.Keep), h.Keep
		if home != region {
			recent, keep = min(recent, recentCopies), min(keep, MaxHistoryCopies)
		}
		// First what is to go: the archive must have room.
		if through := v.Droppable(home, max(0, keep-v.HistoryOf(home).Ended), before); through > 0 {
			return raftfsm.TypeHistoryDrop, raftfsm.HistoryDrop{Home: home, Through: through}, nil
		}
		if ds := v.Archivable(home, recent); ds != nil {
			p, err := Pack(home, ds)
			return raftfsm.TypeHistoryArchive, p, err
		}
	}
	return "", nil, nil
}

// Pack makes the command that archives deployments of a home, as many of them as fit:
// their JSON, one in a line, through gzip.
func Pack(home string, ds []*starling.Deployment) (*raftfsm.HistoryArchive, error) {
	for {
		p := &raftfsm.HistoryArchive{Home: home}
		var b bytes.Buffer
		z := gzip.NewWriter(&b)
		lines := json.NewEncoder(z)
		for _, d := range ds {
			p.IDs = append(p.IDs, d.ID)
			if err := lines.Encode(d); err != nil {
				return nil, fmt.Errorf("pack deployment %s: %w", d.ID, err)
			}
		}
		if err := z.Close(); err != nil {
			return nil, fmt.Errorf("pack deployments: %w", err)
		}
		if p.Data = b.Bytes(); len(p.Data) <= raftfsm.MaxSegmentBytes || len(ds) == 1 {
			return p, nil
		}
		ds = ds[:len(ds)/2]
	}
}

// maxSegmentTextBytes bounds what is unpacked of one segment.
const maxSegmentTextBytes = raftfsm.MaxSegmentDeployments * raftfsm.MaxMirroredRecordBytes

// Unpack reads some of a segment's deployments, by line.
func Unpack(s *raftfsm.Segment, lines map[int]bool) (map[int]*starling.Deployment, error) {
	z, err := gzip.NewReader(bytes.NewReader(s.Data))
	if err != nil {
		return nil, fmt.Errorf("segment %d of %s: %w: %w", s.Seq, s.Home, starling.ErrCorrupt, err)
	}
	in := bufio.NewScanner(io.LimitReader(z, maxSegmentTextBytes))
	in.Buffer(nil, raftfsm.MaxRecordBytes)
	out := make(map[int]*starling.Deployment, len(lines))
	for n := 0; len(out) < len(lines) && in.Scan(); n++ {
		if !lines[n] {
			continue
		}
		d := new(starling.Deployment)
		if err := json.Unmarshal(in.Bytes(), d); err != nil {
			return nil, fmt.Errorf("segment %d of %s, line %d: %w: %w", s.Seq, s.Home, n, starling.ErrCorrupt, err)
		}
		out[n] = d
	}
	if len(out) < len(lines) {
		return nil, fmt.Errorf("segment %d of %s is truncated: %w: %w", s.Seq, s.Home, starling.ErrCorrupt, in.Err())
	}
	return out, nil
}

// Records returns the deployments of a list, those in the archive unpacked. What cannot
// be read is left out, and the error tells of it.
func Records(list []raftfsm.Listed) ([]*starling.Deployment, error) {
	wanted := map[*raftfsm.Segment]map[int]bool{}
	for _, l := range list {
		if l.Deployment == nil {
			if wanted[l.Segment] == nil {
				wanted[l.Segment] = map[int]bool{}
			}
			wanted[l.Segment][l.Head.Line] = true
		}
	}
	var failed error
	unpacked := map[*raftfsm.Segment]map[int]*starling.Deployment{}
	for s, lines := range wanted {
		ds, err := Unpack(s, lines)
		if err != nil {
			failed = err
		}
		unpacked[s] = ds
	}
	var out []*starling.Deployment
	for _, l := range list {
		d := l.Deployment
		if d == nil {
			d = unpacked[l.Segment][l.Head.Line]
		}
		if d != nil {
			out = append(out, d)
		}
	}
	return out, failed
}

// Submitted unpacks the deployment that the archive has for an idempotency key.
// Nothing is deployed for that key while it cannot be read.
func Submitted(l raftfsm.Listed, idempotencyKey string) (*starling.Deployment, error) {
	ds, err := Records([]raftfsm.Listed{l})
	if err != nil {
		// Not as ErrCorrupt: that would tell the client to send better bytes.
		return nil, fmt.Errorf("submit: deployment %s has this idempotency key but cannot be read: %v", l.Head.ID, err)
	}
	if d := ds[0]; d.IdempotencyKey == idempotencyKey {
		return d, nil
	}
	return nil, fmt.Errorf("%w: this idempotency key has the same hash as the key of deployment %s: use a different key", starling.ErrConflict, l.Head.ID)
}
