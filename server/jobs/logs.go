package jobs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/joblog"
	"github.com/starlingdeploy/starling/server/jobs/logtimes"
)

const (
	logWait         = 10 * time.Second // that a reader waits for more log
	maxLogPartBytes = 1 << 20
)

// logEnds reports whether a log will not grow any more, as far as the state tells.
func logEnds(d *starling.Deployment) bool {
	building := d.Phase == starling.PhaseQueued || d.Phase == starling.PhaseBuilding
	return d.Phase.Terminal() || !building && !d.Spec.Deploy.Hooks.Once()
}

// text returns what there is of a piece, from the caches where memory lacks any of it.
func (s *Service) text(ctx context.Context, p *joblog.Piece) ([]byte, error) {
	if p.Stored.IsZero() || p.Whole && len(p.Live) > 0 {
		return p.Live, nil
	}
	data, err := s.cfg.Blobs.Get(ctx, p.Stored)
	if errors.Is(err, starling.ErrNotFound) && len(p.Live) > 0 {
		return p.Live, nil // better the part that is here than none
	}
	return data, err
}

// pieces returns a deployment, the sections of its log, and what is closed when there may
// be more.
func (s *Service) pieces(id string) (v raftfsm.View, d *starling.Deployment, all []joblog.Piece, more <-chan struct{}, err error) {
	v = s.replica.View()
	d, ok := s.replica.FindDeployment(v, id)
	if !ok {
		return v, nil, nil, nil, fmt.Errorf("deployment %.80q: %w", id, starling.ErrNotFound)
	}
	if v.LogDeleted(d) {
		return v, nil, nil, nil, fmt.Errorf("%w: the log of deployment %s was deleted to meet the quota of app %s", starling.ErrNotFound, id, d.App)
	}
	var live []joblog.LiveCopy
	if t := s.replica.LeaderTerm(); t != nil && d.Home == s.replica.Region {
		live, more = t.State.Logs.Read(id)
	}
	return v, d, joblog.PiecesOf(d, live), more, nil
}

// Log implements httpapi.Jobs: the sections of a log are read each for itself, so that
// a reader goes on exactly where it was, at whatever server.
func (s *Service) Log(ctx context.Context, id string, at starling.LogPlace) (starling.LogNews, error) {
	ctx, cancel := context.WithTimeout(ctx, logWait)
	defer cancel()
	for {
		v, d, pieces, more, err := s.pieces(id)
		if err != nil {
			return starling.LogNews{}, err
		}
		news := starling.LogNews{Done: logEnds(d)}
		room := maxLogPartBytes
		for i := range pieces {
			p := &pieces[i]
			c, err := s.chunkAfter(ctx, p, at[p.Name], room)
			if err != nil {
				return news, fmt.Errorf("read the log of %s: %w", id, err)
			}
			if len(c.Data) > 0 || c.Lost != "" && news.Done {
				news.Chunks = append(news.Chunks, c)
			}
			if room -= len(c.Data); room <= 0 {
				news.Done = false // there may be more
				break
			}
		}
		if len(news.Chunks) > 0 || news.Done {
			return news, nil
		}
		select {
		case <-more: // nil: never
		case <-s.replica.FSM.Changed(v.Index()):
		case <-ctx.Done():
			return news, nil
		}
	}
}

// chunkAfter returns what there is of a piece after some of its bytes, or why there is not.
func (s *Service) chunkAfter(ctx context.Context, p *joblog.Piece, seen int64, room int) (starling.LogChunk, error) {
	c := starling.LogChunk{Section: p.Name, Offset: seen}
	if p.Stored.IsZero() && p.Ended && len(p.Live) == 0 {
		if seen == 0 {
			c.Lost = "was lost when its worker and the leader became unavailable"
		}
		return c, nil
	}
	text := p.Live
	if seen >= int64(len(p.Live)) || !p.Whole {
		var err error
		text, err = s.text(ctx, p)
		if errors.Is(err, starling.ErrNotFound) {
			c.Lost = "is no longer in the caches"
			return c, nil
		}
		if err != nil {
			return c, err
		}
	}
	if from := min(seen, int64(len(text))); from < int64(len(text)) {
		c.Data = text[from:min(from+int64(room), int64(len(text)))]
	} else if p.Stored.IsZero() && p.Ended && !p.Whole {
		c.Lost = fmt.Sprintf("was longer than %d bytes", len(text))
	}
	return c, nil
}

// BuildLog implements httpapi.Jobs: the sections as one text. While it is written it is in the
// leader's memory; afterwards it is read from the caches, unless it is still here.
func (s *Service) BuildLog(ctx context.Context, id string, offset int64) (starling.LogPart, error) {
	return s.readText(ctx, id, offset, s.text)
}

// TimedLog implements httpapi.Jobs.
func (s *Service) TimedLog(ctx context.Context, id string, offset int64) (starling.LogPart, error) {
	return s.readText(ctx, id, offset, func(ctx context.Context, p *joblog.Piece) ([]byte, error) {
		text, err := s.text(ctx, p)
		if err != nil {
			return nil, err
		}
		return logtimes.Stamp(text, p.Times)
	})
}

// pieceReader returns the text of a piece.
type pieceReader func(context.Context, *joblog.Piece) ([]byte, error)

func (s *Service) readText(ctx context.Context, id string, offset int64, read pieceReader) (starling.LogPart, error) {
	if offset < 0 {
		return starling.LogPart{}, starling.Invalidf("offset", "%d is negative", offset)
	}
	ctx, cancel := context.WithTimeout(ctx, logWait)
	defer cancel()
	for {
		v, d, pieces, more, err := s.pieces(id)
		if err != nil {
			return starling.LogPart{}, err
		}
		part, err := partOf(ctx, pieces, offset, read)
		if err != nil {
			return part, fmt.Errorf("read the log of %s: %w", id, err)
		}
		part.Done = logEnds(d) && len(part.Data) < maxLogPartBytes
		if part.Done || len(part.Data) > 0 {
			return part, nil
		}
		select {
		case <-more: // nil: never
		case <-s.replica.FSM.Changed(v.Index()):
		case <-ctx.Done():
			return part, nil
		}
	}
}

// partOf returns the text of all pieces from an offset on, maxLogPartBytes at most. A piece
// follows the one before it once that has ended, so that an offset means the same to every
// reader, whenever it reads.
func partOf(ctx context.Context, pieces []joblog.Piece, offset int64, read pieceReader) (starling.LogPart, error) {
	part := starling.LogPart{Next: offset}
	var before int64
	for i := range pieces {
		p := &pieces[i]
		text, err := read(ctx, p)
		if err != nil && !errors.Is(err, starling.ErrNotFound) {
			return part, err
		}
		if err != nil {
			text = []byte("starling: this part of the log is no longer in the caches\n")
		}
		if len(text) > 0 && before > 0 && p.Run > 1 {
			text = slices.Concat(fmt.Appendf(nil, "\n--- attempt %d ---\n", p.Run), text)
		}
		part.Data = append(part.Data, text[min(max(offset-before, 0), int64(len(text))):]...)
		before += int64(len(text))
		if len(part.Data) >= maxLogPartBytes || !p.Ended {
			break // what follows has its place only once this has ended
		}
	}
	part.Data = part.Data[:min(len(part.Data), maxLogPartBytes)]
	part.Next = offset + int64(len(part.Data))
	return part, nil
}
