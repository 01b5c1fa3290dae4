package follow

import (
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"
	"golang.org/x/term"

	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// screen shows a deployment's way: lines that stay, and how it stands now.
type screen interface {
	lines([]view.Line)
	stand(p *starling.DeploymentProgress)
	close()
}

// lineScreen prints the lines only, for files and pipes.
type lineScreen struct{ w io.Writer }

func (s *lineScreen) lines(all []view.Line) {
	for _, l := range all {
		fmt.Fprintln(s.w, view.Style{}.Line(l))
	}
}

func (s *lineScreen) stand(*starling.DeploymentProgress) {}

func (s *lineScreen) close() {}

const screenEvery = 200 * time.Millisecond // the frame is drawn anew

// liveScreen keeps a frame below the lines.
type liveScreen struct {
	pool    *mpb.Progress
	columns func() int
	colour  bool
	verbose bool // the frame stays after the end
	now     atomic.Pointer[standNow]
	rows    []*mpb.Bar // there are never fewer than before
}

// standNow is what is drawn: how it stood, and when that was heard.
type standNow struct {
	p     starling.DeploymentProgress
	heard time.Time
}

func newLiveScreen(f *os.File, verbose bool) *liveScreen {
	return &liveScreen{
		pool:    mpb.New(mpb.WithOutput(f), mpb.WithWidth(80), mpb.WithRefreshRate(screenEvery)),
		columns: func() int { return columnsOf(f) },
		colour:  console.StyleOf(f).Colour,
		verbose: verbose,
	}
}

// columnsOf returns how wide a terminal is; 80 if it does not tell.
func columnsOf(f *os.File) int {
	columns, _, err := term.GetSize(int(f.Fd()))
	if err != nil || columns == 0 {
		return 80
	}
	return columns
}

func (s *liveScreen) lines(all []view.Line) {
	style := view.Style{Colour: s.colour, Columns: s.columns()}
	for _, l := range all {
		fmt.Fprintln(s.pool, style.Line(l))
	}
}

func (s *liveScreen) stand(p *starling.DeploymentProgress) {
	s.now.Store(&standNow{*p, time.Now()})
	for n := len(s.drawn()); len(s.rows) < n; {
		i := len(s.rows)
		s.rows = append(s.rows, s.pool.New(1, mpb.NopStyle(), mpb.PrependDecorators(decor.Any(func(decor.Statistics) string {
			if all := s.drawn(); i < len(all) {
				return all[i]
			}
			return ""
		}))))
	}
}

// drawn is the frame of this moment, one column less than there are, so that no terminal
// wraps it.
func (s *liveScreen) drawn() []string {
	n := s.now.Load()
	return view.Frame(&n.p, n.p.At.Add(time.Since(n.heard)), s.columns()-1)
}

func (s *liveScreen) close() {
	for _, b := range s.rows {
		b.Abort(!s.verbose)
	}
	s.pool.Wait()
}
