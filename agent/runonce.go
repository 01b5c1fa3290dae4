package agent

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	runGrace      = 5 * time.Second // between SIGTERM and SIGKILL for a cancelled command
	runLinger     = time.Second     // for output that is still in the pipes when it has ended
	runPieceBytes = 32 << 10
	runHoldBack   = 50 * time.Millisecond // how long output that may be the start of a secret is held back
)

// run runs a one-off command in the environment of the app's release, for as long as the client stays connected. The
// command counts as a process of the app, so stopping or replacing the release ends it.
func (d *appRoutes) run(w http.ResponseWriter, r *http.Request, g *appSnapshot) error {
	leave, err := enter(d.runs, "one-off commands running")
	if err != nil {
		return err
	}
	defer leave()
	ask, body, err := starling.ReadRunRequest(r.Body)
	if err != nil {
		return err
	}
	if g.running == nil || g.running.Artifact.IsZero() {
		return fmt.Errorf("app %s does not run on machine %s: %w", g.app.name, d.a.conf.Node.Name, starling.ErrConflict)
	}
	c, err := g.app.ops.oneOffCommand(r.Context(), g.running, ask.Process, func(env proc.Env) ([]string, error) {
		if ask.Terminal != nil {
			env["TERM"] = cmp.Or(ask.Terminal.Type, "xterm")
		}
		return ask.Command, nil
	})
	if err != nil {
		return err
	}
	if err := d.checkSame(r.Context(), g); err != nil { // the request and the secrets may have been slow to arrive
		return err
	}
	rc := http.NewResponseController(w)
	if err := rc.EnableFullDuplex(); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return fmt.Errorf("communicate with the command: %w", err)
	}
	ctx, cancel := context.WithTimeoutCause(r.Context(), timeoutOf(ask), fmt.Errorf("it timed out after %s", timeoutOf(ask)))
	defer cancel()
	ctx, gone := context.WithCancelCause(ctx)
	defer gone(nil)
	defer context.AfterFunc(d.a.run.ctx, func() { gone(errors.New("the machine's agent is shutting down")) })()

	out := &runWriter{to: rpc.WriteLines(w), gone: gone}
	defer out.to.End()
	out.say(starling.RunEvent{Began: &starling.RunBegan{Region: d.a.conf.Node.Region, Machine: d.a.conf.Node.Name, Deployment: g.running.Deployment, Terminal: ask.Terminal != nil}})
	t := &runSession{command: c, terminal: ask.Terminal, out: out, masker: g.app.ops.vault.Masker()}
	heard := false // ctx was live when the command ended; interrupting the read may cancel it afterwards
	ended := t.run(ctx, body, gone, func() {
		heard = ctx.Err() == nil
		_ = rc.SetReadDeadline(time.Now()) // interrupts the read of the body; fails only if the connection is gone
	})
	if heard && ended.Status > 128 {
		if now, err := d.look(d.a.run.ctx, g.app.name); err == nil && (now.changes || now.running != g.running) {
			ended.Reason += ": the release it ran alongside has stopped"
		}
	}
	out.say(starling.RunEvent{Ended: ended})
	return nil
}

func timeoutOf(ask *starling.RunRequest) time.Duration {
	if ask.Timeout == 0 {
		return starling.MaxRunTimeout
	}
	return ask.Timeout.D()
}

// oneOffCommand returns a command with the environment of a running release, or of one of its processes. argvIn gives its
// arguments, and may add variables.
func (o *appOps) oneOffCommand(ctx context.Context, goal *starling.Goal, process string, argvIn func(proc.Env) ([]string, error)) (proc.Command, error) {
	secrets, err := o.vault.Fetch(ctx, goal)
	if err != nil {
		return proc.Command{}, fmt.Errorf("%w: %w", starling.ErrUnavailable, err)
	}
	parts, err := o.partsWith(goal, o.baseOf(goal, secrets), o.ports.of(goal.App, &goal.Deploy))
	if err != nil {
		return proc.Command{}, fmt.Errorf("%w: %w", starling.ErrConflict, err)
	}
	beside := driver.MainOf(parts)
	if process != "" {
		i := slices.IndexFunc(parts, func(p driver.Part) bool { return p.Name == process })
		if i < 0 {
			return proc.Command{}, starling.Invalidf("process", "app %s runs no process %s", goal.App, process)
		}
		beside = &parts[i]
	}
	argv, err := argvIn(beside.Env)
	if err != nil {
		return proc.Command{}, err
	}
	var by *proc.Entrance
	if o.keeper != nil { // the child sets its own limits and user, because root may lack the capability to set another user's limits
		by = &proc.Entrance{Keeper: o.keeper, Call: proc.HearsNothing}
	}
	cmd := proc.Command{
		Entrance: by,
		Argv:     argv, Dir: o.dir.tree(goal.Artifact), Env: beside.Env.List(), Out: io.Discard, Log: o.log,
		User: o.userOf(goal), Limits: beside.Goal.Deploy.LimitsOrNone(), Signal: unix.SIGTERM, Grace: runGrace,
	}
	if c := o.containerOf(goal); c != nil {
		cmd = c.OneOff(cmd)
	}
	return cmd, nil
}

// runWriter sends a command's events to the client. A failed write cancels the command.
type runWriter struct {
	gone context.CancelCauseFunc

	mu sync.Mutex
	to *rpc.LineWriter
}

func (w *runWriter) say(e starling.RunEvent) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.to.Write(e); err != nil {
		w.gone(err)
	}
}

// runSession connects a one-off command to its client.
type runSession struct {
	command  proc.Command
	terminal *starling.Terminal // nil: the command has pipes
	out      *runWriter
	masker   *applog.Masker
}

// run runs the command until it ends or ctx does. stopReading ends a read of in that is under way.
func (t *runSession) run(ctx context.Context, in io.Reader, gone context.CancelCauseFunc, stopReading func()) *starling.RunEnded {
	streams, err := openStreams(t.terminal)
	if err != nil {
		return &starling.RunEnded{Status: 126, Reason: err.Error()}
	}
	defer closeFiles(streams.in, streams.out, streams.err)
	std := streams.theirs
	if t.command.Std = &std; std.Terminal {
		t.command.Signal = unix.SIGHUP // interactive shells ignore SIGTERM
	}
	t.masker.Look()
	p, err := proc.Start(t.command)
	closeFiles(std.In, std.Out, std.Err)
	if err != nil {
		return &starling.RunEnded{Status: proc.StartFailureStatus(err), Reason: string(t.masker.Hide([]byte(err.Error())))}
	}
	fed := make(chan struct{})
	go func() {
		defer close(fed)
		if err := streams.feed(in); err != nil && !errors.Is(err, unix.EPIPE) && !p.Ended() {
			gone(fmt.Errorf("standard input was interrupted: %w", err))
		}
	}()
	var told sync.WaitGroup
	var masked bool
	told.Go(func() { masked = t.forward(streams.out, func(b []byte) { t.out.say(starling.RunEvent{Stdout: b}) }) })
	if streams.err != nil {
		told.Go(func() { t.forward(streams.err, func(b []byte) { t.out.say(starling.RunEvent{Stderr: b}) }) })
	}
	alive := time.NewTicker(rpc.StreamAliveEvery)
	defer alive.Stop()
	var stuck, cause error
	for over := false; !over; {
		select {
		case <-p.Done:
			over = true
		case <-alive.C:
			t.out.say(starling.RunEvent{})
		case <-ctx.Done():
			cause = context.Cause(ctx)
			stuck = p.Stop(t.command.Signal, runGrace)
			over = true
		}
	}
	linger := time.AfterFunc(runLinger, func() { closeFiles(streams.out, streams.err) }) // something that was not ended may still hold a pipe
	told.Wait()
	linger.Stop()
	stopReading()
	_ = streams.in.Close() // the command is gone
	<-fed
	if stuck != nil {
		return &starling.RunEnded{Status: 128 + int(unix.SIGKILL), Reason: stuck.Error()}
	}
	ended := proc.EndedAs(p.Err, cause)
	ended.Masked = masked
	return ended
}

// forward copies the output from a pipe, with secrets masked, and reports whether it masked any.
func (t *runSession) forward(from *os.File, say func([]byte)) (masked bool) {
	buf, n := make([]byte, runPieceBytes), 0
	for {
		var until time.Time
		if n > 0 { // perhaps the beginning of a secret, perhaps a prompt
			until = time.Now().Add(runHoldBack)
		}
		err := from.SetReadDeadline(until)
		if err == nil {
			var more int
			more, err = from.Read(buf[n:])
			n += more
		}
		whole := t.masker.Whole(buf[:n])
		if err != nil || n == len(buf) && whole == 0 {
			whole = n
		}
		if whole > 0 {
			hidden := t.masker.Hide(buf[:whole])
			masked = masked || !bytes.Equal(hidden, buf[:whole])
			say(hidden)
			n = copy(buf, buf[whole:n])
		}
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return masked
		}
	}
}
