package agent

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Limits of the user requests that servers forward.
const (
	maxOutputReaders = 64
	maxRuns          = 8 // concurrent one-off commands
	outputPoll       = 200 * time.Millisecond
)

// appRoutes serves the user requests that servers forward to this machine: an app's state, its output, and one-off commands.
type appRoutes struct {
	a        *Agent
	ready    chan struct{} // closed once events can be posted to the agent's loop
	readers  chan struct{} // semaphore for output readers
	runs     chan struct{} // semaphore for one-off commands
	searches chan struct{} // semaphore for searches for written files
}

func newAppRoutes(a *Agent) *appRoutes {
	return &appRoutes{a: a, ready: make(chan struct{}), readers: make(chan struct{}, maxOutputReaders), runs: make(chan struct{}, maxRuns), searches: make(chan struct{}, maxSearches)}
}

// AppHandler answers the servers of the region about this machine's apps. The caller's identity must be in the request's context.
func (a *Agent) AppHandler() http.Handler {
	mux := http.NewServeMux()
	for pattern, serve := range map[string]func(http.ResponseWriter, *http.Request, *appSnapshot) error{
		rpc.RouteMachineApp:    a.appRoutes.state,
		rpc.RouteMachineOutput: a.appRoutes.output,
		rpc.RouteMachineRun:    a.appRoutes.run,
		rpc.RouteMachineClean:  a.appRoutes.clean,

		rpc.RouteMachineJobRun:    a.appRoutes.jobRun,
		rpc.RouteMachineJobOutput: a.appRoutes.jobOutput,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			g, err := a.appRoutes.admit(r)
			if err == nil {
				err = serve(w, r, g)
			}
			if err != nil {
				rpc.WriteProblem(w, err)
			}
		})
	}
	return mux
}

// admit checks that the caller is a server of this region and that the request is for this machine. It returns the app's state.
func (d *appRoutes) admit(r *http.Request) (*appSnapshot, error) {
	id, ok := starling.IdentityFrom(r.Context())
	node, q := &d.a.conf.Node, r.URL.Query()
	switch {
	case !ok || !id.Has(starling.RoleServer) || id.Region != node.Region:
		return nil, fmt.Errorf("%s is not a server of region %s: %w", id, node.Region, starling.ErrForbidden)
	case q.Get("machine") != node.Name:
		return nil, fmt.Errorf("machine %s received a request meant for %.80q: %w", node.Name, q.Get("machine"), starling.ErrUnavailable)
	}
	if err := starling.CheckName("app", q.Get("app")); err != nil {
		return nil, err
	}
	if !broadcast.Closed(d.ready) {
		return nil, fmt.Errorf("machine %s is still starting: %w", node.Name, starling.ErrUnavailable)
	}
	ref, err := rpc.ParseAppRef(q)
	if err != nil {
		return nil, err
	}
	return d.lookFor(r.Context(), q.Get("app"), ref)
}

// appSnapshot is the state of an app at one moment.
type appSnapshot struct {
	app     *app
	asked   rpc.AppRef // the app that the request is for
	marks   []appstate.OutputMark
	goal    *starling.Goal // nil: none
	running *starling.Goal // nil: none
	kept    []starling.Digest
	well    bool
	reason  string // why the app is not healthy
	masked  bool   // its log files were masked when they were written
	changes bool   // an operation is in progress
	drained bool
}

// snapshotRequest asks the agent's loop for an appSnapshot.
type snapshotRequest struct {
	light
	a     *Agent
	name  string
	reply chan *appSnapshot // buffered
}

func (e snapshotRequest) owner() *app { return e.a.apps[e.name] }

func (e snapshotRequest) apply() {
	p := e.a.apps[e.name]
	if p == nil {
		e.reply <- nil
		return
	}
	p.observe()
	rec := p.state.Record()
	g := &appSnapshot{app: p, marks: slices.Clone(rec.OutputMarks), goal: rec.Goal, running: rec.Running, reason: p.state.Unhealthy(), changes: p.op != nil}
	g.kept, g.drained = rec.Kept(), rec.Drained
	g.masked = rec.Inherited != nil && !rec.Inherited.UnmaskedLogs
	if g.changes && g.reason == "" {
		g.reason = "a change is in progress"
	}
	g.well = g.reason == "" && p.state.Phase() != appstate.Suspended
	e.reply <- g
}

// look returns an app's state, or ErrNotFound if this machine does not know the app.
func (d *appRoutes) look(ctx context.Context, name string) (*appSnapshot, error) {
	reply := make(chan *appSnapshot, 1)
	d.a.run.post(snapshotRequest{a: d.a, name: name, reply: reply})
	select {
	case g := <-reply:
		if g == nil {
			return nil, fmt.Errorf("app %s has never run on machine %s: %w", name, d.a.conf.Node.Name, starling.ErrNotFound)
		}
		return g, nil
	case <-d.a.run.ctx.Done():
		return nil, fmt.Errorf("machine %s is shutting down: %w", d.a.conf.Node.Name, starling.ErrUnavailable)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (d *appRoutes) state(w http.ResponseWriter, r *http.Request, g *appSnapshot) error {
	s := rpc.AppState{Well: g.well, Reason: starling.Clip(g.app.ops.vault.Mask(g.reason), starling.MaxReasonBytes)}
	s.SeparatesApps, s.Jobs = !g.asked.Deleted.IsZero(), g.jobs()
	if g.running != nil {
		s.Deployment = g.running.Deployment
	}
	if q := r.URL.Query(); q.Has(rpc.WrittenBefore) {
		var err error
		if s.Written, err = d.written(r.Context(), g, q.Get(rpc.WrittenBefore)); err != nil {
			return err
		}
	}
	_ = rpc.WriteLines(w).Write(s) // fails only if the caller has disconnected
	return nil
}

// enter acquires a semaphore without waiting. The caller releases it with leave.
func enter(places chan struct{}, what string) (leave func(), err error) {
	select {
	case places <- struct{}{}:
		return func() { <-places }, nil
	default:
		return nil, &starling.BusyError{What: fmt.Sprintf("already %d %s on this machine", cap(places), what), After: time.Second}
	}
}

// output streams an app's output, and follows it if requested.
func (d *appRoutes) output(w http.ResponseWriter, r *http.Request, g *appSnapshot) error {
	leave, err := enter(d.readers, "clients reading output")
	if err != nil {
		return err
	}
	defer leave()
	q := r.URL.Query()
	n, err := strconv.Atoi(q.Get("tail"))
	if err != nil || n < 0 || n > starling.MaxTailLines {
		return starling.Invalidf("tail", "%.40q: want 0 to %d lines", q.Get("tail"), starling.MaxTailLines)
	}
	in := g.logReader(q.Get("process"))
	in.Stamp = q.Get("timestamps") == "true"
	if since, err := strconv.ParseInt(q.Get("since"), 10, 64); err == nil {
		in.Since = time.Unix(since, 0)
	}
	defer in.Close()
	note := ""
	if in.Floor = g.ownOutputSince(); in.Floor.After(in.Since) && q.Get("after") == "" {
		note = "output from before " + in.Floor.UTC().Format(time.RFC3339) + " is omitted: it may belong to a deleted app of the same name"
	}
	if after := q.Get("after"); after != "" {
		found, err := in.Resume(after)
		if err != nil {
			return err
		}
		if !found {
			note = "lines are missing here: their log files no longer exist"
		}
	}
	if in.F == nil {
		if err := in.Tail(n); err != nil {
			return err
		}
	}
	if g.running != nil && g.running.Deploy.SystemdUnit != "" && q.Get("after") == "" {
		note = "the app's output is in the systemd journal: run journalctl -u " + g.running.Deploy.SystemdUnit + " on the machine. Only hook output is shown here"
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(d.a.run.ctx, cancel)()
	out := rpc.WriteLines(w)
	defer out.End()
	err = d.copyOutput(ctx, out, in, g, rpc.OutputPart{Note: note, Masked: g.masked}, q.Get("follow") == "true")
	if err != nil && ctx.Err() == nil && !errors.Is(err, starling.ErrNotFound) {
		g.app.log.Warn("cannot continue reading output", "error", err)
	}
	return nil
}

// copyOutput sends the output from in's position to its end or, with follow, until ctx ends or the client disconnects.
// It returns ErrNotFound once the app is deleted.
func (d *appRoutes) copyOutput(ctx context.Context, out *rpc.LineWriter, in *applog.Reader, g *appSnapshot, first rpc.OutputPart, follow bool) error {
	first.At = in.Place()
	if err := out.Write(first); err != nil { // shows the client that the stream has started
		return err
	}
	said, masker := time.Now(), g.app.ops.vault.Masker()
	for follow || in.Left > 0 {
		text, lost, err := in.Next()
		if err != nil {
			return err
		}
		if !follow {
			text = text[:min(int64(len(text)), in.Left)]
		}
		masker.Look()
		n := masker.Whole(text) // an incomplete line may end with the start of a secret
		if n == 0 {
			n = len(text)
		}
		if lost {
			if err := out.Write(rpc.OutputPart{Note: "lines are missing here: they were printed faster than they were read"}); err != nil {
				return err
			}
		}
		part := rpc.OutputPart{Masked: first.Masked}
		if n > 0 {
			part.Text = string(masker.Hide(in.Sift(text[:n])))
			in.Skip(n)
			part.At = in.Place()
		}
		if part.Text != "" || time.Since(said) >= rpc.StreamAliveEvery {
			if err := d.checkSame(ctx, g); err != nil { // after the read: a later app logs to the same path
				return err
			}
			if err := out.Write(part); err != nil {
				return err
			}
			said = time.Now()
		}
		switch {
		case n > 0 || !follow && in.Half > 0:
			continue
		case !follow:
			return nil
		}
		if err := retry.Sleep(ctx, outputPoll); err != nil {
			return err
		}
	}
	return nil
}
