package agent

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Of what servers ask for people.
const (
	maxOutputReaders = 64
	maxRuns          = 8 // commands beside apps at a time
	outputPoll       = 200 * time.Millisecond
)

// appRoutes answers servers about this machine's apps, for people who want to know what they print or to run a command beside them.
type appRoutes struct {
	a       *Agent
	ready   chan struct{} // closed once the agent has a loop to ask
	readers chan struct{} // holds a token for each
	runs    chan struct{} // likewise
}

func newAppRoutes(a *Agent) *appRoutes {
	return &appRoutes{a: a, ready: make(chan struct{}), readers: make(chan struct{}, maxOutputReaders), runs: make(chan struct{}, maxRuns)}
}

// AppHandler answers the servers of the region about this machine's apps. The caller's identity must be in the request's context.
func (a *Agent) AppHandler() http.Handler {
	mux := http.NewServeMux()
	for pattern, serve := range map[string]func(http.ResponseWriter, *http.Request, *glimpse) error{
		rpc.RouteMachineApp:    a.appRoutes.state,
		rpc.RouteMachineOutput: a.appRoutes.output,
		rpc.RouteMachineRun:    a.appRoutes.run,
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

// admit sees that a server of the region asks, and asks for this machine, and looks at the app.
func (d *appRoutes) admit(r *http.Request) (*glimpse, error) {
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
	select {
	case <-d.ready:
	default:
		return nil, fmt.Errorf("machine %s is still starting: %w", node.Name, starling.ErrUnavailable)
	}
	return d.look(r.Context(), q.Get("app"))
}

// glimpse is how an app does at a moment.
type glimpse struct {
	app     *app
	running *starling.Goal // nil: none
	well    bool
	reason  string // why it is not
	masked  bool   // its log files were masked when they were written
	changes bool   // what runs is just being changed
}

// glance has the loop look at an app.
type glance struct {
	light
	a    *Agent
	name string
	told chan *glimpse // has room
}

func (e glance) owner() *app { return e.a.apps[e.name] }

func (e glance) apply() {
	p := e.a.apps[e.name]
	if p == nil {
		e.told <- nil
		return
	}
	g := &glimpse{app: p, running: p.rec.Running, reason: p.ails(), changes: p.op != nil}
	g.masked = p.rec.Inherited != nil && !p.rec.Inherited.UnmaskedLogs
	if g.changes && g.reason == "" {
		g.reason = "a change is in progress"
	}
	g.well = g.reason == "" && p.broken == nil
	e.told <- g
}

// look returns how an app does. ErrNotFound: this machine has never had it.
func (d *appRoutes) look(ctx context.Context, name string) (*glimpse, error) {
	told := make(chan *glimpse, 1)
	d.a.run.post(glance{a: d.a, name: name, told: told})
	select {
	case g := <-told:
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

func (d *appRoutes) state(w http.ResponseWriter, _ *http.Request, g *glimpse) error {
	s := rpc.AppState{Well: g.well, Reason: starling.Clip(g.app.ops.vault.Mask(g.reason), starling.MaxReasonBytes)}
	if g.running != nil {
		s.Deployment = g.running.Deployment
	}
	_ = rpc.WriteLines(w).Write(s) // the caller is gone: nobody is left to tell
	return nil
}

// enter takes one of a number of places; the caller gives it back.
func enter(places chan struct{}, what string) (leave func(), err error) {
	select {
	case places <- struct{}{}:
		return func() { <-places }, nil
	default:
		return nil, &starling.BusyError{What: fmt.Sprintf("already %d %s on this machine", cap(places), what), After: time.Second}
	}
}

// output tells what an app has printed, and goes on if it is asked to.
func (d *appRoutes) output(w http.ResponseWriter, r *http.Request, g *glimpse) error {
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
	in := &applog.Reader{Path: g.app.dir.join(outputName), Only: q.Get("process"), Stamp: q.Get("timestamps") == "true"}
	if since, err := strconv.ParseInt(q.Get("since"), 10, 64); err == nil {
		in.Since = time.Unix(since, 0)
	}
	defer in.Close()
	note := ""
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
	if err := d.copyOutput(ctx, out, in, g.app.ops.vault.Masker(), rpc.OutputPart{Note: note, Masked: g.masked}, q.Get("follow") == "true"); err != nil && ctx.Err() == nil {
		g.app.log.Warn("cannot continue reading output", "error", err)
	}
	return nil
}

// copyOutput sends what in reads from now on, to its end or, with follow, until ctx ends or the reader is gone.
func (d *appRoutes) copyOutput(ctx context.Context, out *rpc.LineWriter, in *applog.Reader, veil *applog.Masker, first rpc.OutputPart, follow bool) error {
	first.At = in.Place()
	if err := out.Write(first); err != nil { // that it has begun, at least
		return err
	}
	said := time.Now()
	for follow || in.Left > 0 {
		text, lost, err := in.Next()
		if err != nil {
			return err
		}
		if !follow {
			text = text[:min(int64(len(text)), in.Left)]
		}
		veil.Look()
		n := veil.Whole(text) // of a line without an end the rest may show that it is a secret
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
			part.Text = string(veil.Hide(in.Sift(text[:n])))
			in.Skip(n)
			part.At = in.Place()
		}
		if part.Text != "" || time.Since(said) >= rpc.StreamAliveEvery {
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
