package appio

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/telemetry/logtext"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Intervals for reading app output.
const (
	machinePollInterval = 10 * time.Second // between checks for added or removed machines
	OutputSlowAfter     = time.Second      // a reader that blocks this long on one piece counts as slow
	outputRetryMin      = 200 * time.Millisecond
	outputRetryMax      = 10 * time.Second
)

// AppOutput implements httpapi.AppIO. It opens the machines' streams before it returns, and fails if none can be opened.
func (s *Service) AppOutput(ctx context.Context, q starling.OutputQuery) (read func(tell func(starling.Output) error) error, err error) {
	app, err := s.subjectOf(q.App)
	if err != nil {
		return nil, err
	}
	found, total, silent, err := s.machinesOf(ctx, q.App, q.Process, q.Region, q.Machine)
	if err != nil {
		return nil, err
	}
	mask, maskErr := s.outputMask(ctx, q.App)
	f := &outputs{s: s, app: app, q: q, maskErr: maskErr, pieces: make(chan starling.Output), sources: map[machineRef]*outputSource{}}
	opened := make([]*outputSource, min(len(found), starling.MaxMachinesFollowed))
	var wg sync.WaitGroup
	for i := range opened {
		opened[i] = &outputSource{at: found[i], cursor: q.After.Of(found[i].region, found[i].machine)}
		wg.Go(func() { opened[i].lines, opened[i].err = f.open(ctx, opened[i], q.Tail) })
	}
	wg.Wait()
	if !slices.ContainsFunc(opened, func(o *outputSource) bool { return o.err == nil }) {
		return nil, noOutput(&q, opened)
	}
	if total > len(opened) {
		f.note("the app runs on %d machines; showing output from the first %d: specify a machine or a region to see the others", total, len(opened))
	}
	if len(silent) > 0 {
		f.note("no response from region %s: its machines are not shown", strings.Join(silent, ", "))
	}
	if g, ok := s.replica.View().Goal(q.App); ok {
		if why := g.Deploy.MissingOutput(q.Process); why != "" {
			f.note("%s", why) // not an error, because an earlier release may have left lines
		}
	}
	stream := f.once
	if q.Follow {
		stream = f.follow
	}
	return func(tell func(starling.Output) error) error {
		return stream(ctx, opened, func(o starling.Output) error {
			if err := s.checkCurrent(app); err != nil {
				return err
			}
			o.Text = logtext.Mask(mask, o.Text)
			return tell(o)
		})
	}, nil
}

// noOutput returns the error for a query that failed on every machine.
func noOutput(q *starling.OutputQuery, all []*outputSource) error {
	for _, o := range all {
		if !errors.Is(o.err, starling.ErrNotFound) {
			return o.err
		}
	}
	if q.Machine != "" {
		return starling.Advise(all[0].err, "starling app endpoints %s and starling status show where it runs", q.App)
	}
	return starling.Advise(fmt.Errorf("app %s has not run on any machine yet: %w", q.App, starling.ErrConflict), "starling status shows the progress of its deployment")
}

// outputs merges the output of an app's machines for one reader.
type outputs struct {
	s       *Service
	app     *subject
	q       starling.OutputQuery
	maskErr error    // why this server cannot mask secrets; nil: it can
	notes   []string // sent before any output
	pieces  chan starling.Output
	sources map[machineRef]*outputSource // those being followed
}

// outputSource is the output stream of one machine.
type outputSource struct {
	at     machineRef
	cursor string // read position
	lines  *rpc.Lines
	err    error
	end    context.CancelFunc

	withheld bool // the reader was notified that this machine's text is withheld
}

func (f *outputs) note(format string, args ...any) {
	f.notes = append(f.notes, fmt.Sprintf(format, args...))
}

func (f *outputs) open(ctx context.Context, o *outputSource, tail int) (*rpc.Lines, error) {
	since, err := f.s.outputSince(ctx, f.app, o.at, f.q.Since)
	if err != nil {
		return nil, err
	}
	q := f.q
	q.Since = since
	return f.s.askMachine(ctx, f.app, o.at, rpc.RouteMachineOutput, rpc.OutputQuery(o.at.machine, &q, tail, o.cursor), nil)
}

// piece labels output with its region and machine. Text that neither the machine nor this server could mask is
// replaced by a note.
func (f *outputs) piece(o *outputSource, p rpc.OutputPart) starling.Output {
	if f.maskErr != nil && !p.Masked && p.Text != "" {
		if p.Text = ""; !o.withheld {
			o.withheld, p.Note = true, f.maskErr.Error()
		}
	}
	if p.At != "" {
		o.cursor = p.At
	}
	return starling.Output{Region: o.at.region, Machine: o.at.machine, Text: p.Text, Note: p.Note, At: p.At}
}

// introduce sends the number of machines, an end marker for each machine that a resumed stream no longer reads, and the notes.
func (f *outputs) introduce(all []*outputSource, tell func(starling.Output) error) error {
	if err := tell(starling.Output{Machines: len(all)}); err != nil {
		return err
	}
	for _, was := range slices.Collect(maps.Keys(f.q.After)) {
		if slices.ContainsFunc(all, func(o *outputSource) bool { return o.at.String() == was }) {
			continue
		}
		region, machine, _ := strings.Cut(was, "/")
		if err := tell(starling.Output{Region: region, Machine: machine, At: starling.OutputOver}); err != nil {
			return err
		}
	}
	for _, n := range f.notes {
		if err := tell(starling.Output{Note: n}); err != nil {
			return err
		}
	}
	return nil
}

// once sends the existing output, one machine at a time.
func (f *outputs) once(ctx context.Context, all []*outputSource, tell func(starling.Output) error) error {
	defer func() {
		for _, o := range all {
			if o.lines != nil {
				_ = o.lines.Close() // read-only stream
			}
		}
	}()
	for _, o := range all[1:] { // streams are read in sequence, and an unread one would block others on its connection
		if o.lines != nil {
			_ = o.lines.Close() // read-only stream
			o.lines = nil
		}
	}
	if err := f.introduce(all, tell); err != nil {
		return err
	}
	for _, o := range all {
		if o.err == nil && o.lines == nil {
			o.lines, o.err = f.open(ctx, o, f.q.Tail)
		}
		err := o.err
		for err == nil {
			var p rpc.OutputPart
			if err = o.lines.Next(&p); err == nil {
				if told := tell(f.piece(o, p)); told != nil {
					return told
				}
			}
		}
		if errors.Is(err, io.EOF) || errors.Is(err, starling.ErrNotFound) {
			continue
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err := tell(starling.Output{Region: o.at.region, Machine: o.at.machine, Note: "no more output available: " + err.Error()}); err != nil {
			return err
		}
	}
	return nil
}

// follow streams output until the callback fails or ctx ends. It also follows machines that are added later.
func (f *outputs) follow(ctx context.Context, opened []*outputSource, tell func(starling.Output) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var following sync.WaitGroup
	defer following.Wait()
	defer cancel()
	begin := func(o *outputSource) {
		one, end := context.WithCancel(ctx)
		o.end = end
		f.sources[o.at] = o
		following.Go(func() { f.followOne(one, o) })
	}
	for _, o := range opened {
		begin(o)
	}
	if err := f.introduce(opened, tell); err != nil {
		return err
	}
	cursors := map[machineRef]string{} // read positions, kept while a machine is temporarily absent
	looked := make(chan []machineRef)
	following.Go(func() { f.pollMachines(ctx, looked) })
	alive := time.NewTicker(rpc.StreamAliveEvery)
	defer alive.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case p := <-f.pieces:
			if p.At != "" {
				cursors[machineRef{p.Region, p.Machine}] = p.At
			}
			if err := tell(p); err != nil {
				return err
			}
		case <-alive.C:
			if err := tell(starling.Output{}); err != nil {
				return err
			}
		case now := <-looked:
			before := len(f.sources)
			for at, o := range f.sources {
				if !slices.Contains(now, at) {
					o.end()
					delete(f.sources, at)
					if err := tell(starling.Output{Region: at.region, Machine: at.machine, At: starling.OutputOver}); err != nil {
						return err
					}
				}
			}
			for _, at := range now {
				if f.sources[at] == nil && len(f.sources) < starling.MaxMachinesFollowed {
					begin(&outputSource{at: at, cursor: cursors[at], err: errNotAsked})
				}
			}
			if n := len(f.sources); n != before {
				if err := tell(starling.Output{Machines: n}); err != nil {
					return err
				}
			}
		}
	}
}

// errNotAsked is the initial state of a newly added machine.
var errNotAsked = fmt.Errorf("it has not been queried yet: %w", starling.ErrNotFound)

// pollMachines periodically sends the app's current target machines to the channel.
func (f *outputs) pollMachines(ctx context.Context, looked chan<- []machineRef) {
	for retry.Sleep(ctx, machinePollInterval) == nil {
		found, _, silent, err := f.s.machinesOf(ctx, f.q.App, f.q.Process, f.q.Region, f.q.Machine)
		if err != nil || len(silent) > 0 {
			continue // keep following the current machines
		}
		select {
		case looked <- found:
		case <-ctx.Done():
		}
	}
}

// followOne forwards one machine's output until ctx ends. If the connection breaks, it reconnects and resumes at the same line.
func (f *outputs) followOne(ctx context.Context, o *outputSource) {
	pause := retry.Backoff{Min: outputRetryMin, Max: outputRetryMax}
	silent := false // the outage was reported to the reader
	for {
		if o.err == nil {
			pause.Reset()
			silent = false
			var slow bool
			if slow, o.err = f.forward(ctx, o); slow {
				o.lines, o.err = f.open(ctx, o, 0)
				continue
			}
		}
		if ctx.Err() != nil {
			return
		}
		if !silent && !errors.Is(o.err, starling.ErrNotFound) && !errors.Is(o.err, io.EOF) {
			silent = true
			f.send(ctx, starling.Output{Region: o.at.region, Machine: o.at.machine, Note: "output is temporarily unavailable: " + o.err.Error()})
		}
		if pause.Wait(ctx) != nil {
			return
		}
		o.lines, o.err = f.open(ctx, o, starling.DefaultTailLines)
	}
}

// forward forwards a machine's output until the stream ends. If the reader falls behind, it closes the stream to free
// the connection, waits for the reader, and returns slow. The remaining output stays on the machine.
func (f *outputs) forward(ctx context.Context, o *outputSource) (slow bool, err error) {
	defer o.lines.Close()
	for {
		var p rpc.OutputPart
		if err := o.lines.Next(&p); err != nil {
			return false, err
		}
		if p == (rpc.OutputPart{}) {
			continue
		}
		piece := f.piece(o, p)
		patience := time.NewTimer(OutputSlowAfter)
		select {
		case f.pieces <- piece:
			patience.Stop()
			continue
		case <-ctx.Done():
			patience.Stop()
			return false, ctx.Err()
		case <-patience.C:
		}
		_ = o.lines.Close() // read-only stream
		f.send(ctx, piece)
		return true, nil
	}
}

func (f *outputs) send(ctx context.Context, p starling.Output) {
	select {
	case f.pieces <- p:
	case <-ctx.Done():
	}
}
