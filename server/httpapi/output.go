package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/auth/rights"
)

// maxRunInputBytes bounds what a command is given on standard input.
const maxRunInputBytes = 64 << 30

type outputRead struct {
	App        string    `path:"app"`
	Follow     bool      `query:"follow" doc:"Keep sending new lines"`
	Tail       int       `query:"tail" default:"100" doc:"Number of recent lines from each machine: 0 to 10000"`
	Machine    string    `query:"machine" doc:"Filter by machine"`
	Region     string    `query:"region" doc:"Filter machines by region"`
	Process    string    `query:"process" doc:"Filter by process or process copy, such as web or web.2"`
	Timestamps bool      `query:"timestamps" doc:"Start each line with its time, in UTC"`
	Since      time.Time `query:"since" doc:"Omit lines written before this time"`
	Accept     string    `header:"Accept" doc:"With text/event-stream, the output is sent as server-sent events: machines {machines}, text {region, machine, text}, note {region, machine, note}, and end"`
	// For event streams.
	LastEventID string `header:"Last-Event-ID" doc:"For event streams, resume after the event with this ID"`
	After       string `query:"after" doc:"Alternative to Last-Event-ID for clients that cannot set headers"`
}

type runWrite struct {
	App string `path:"app"`
}

func (a *api) registerRunning() {
	register(a, route{
		method: http.MethodGet, path: "/v1/apps/{app}/logs", id: "read-app-output", summary: "Read or follow an app's output",
		role:   starling.ACLViewer,
		demand: needsInspect((*api).onApp),
	}, a.readOutput)
	register(a, route{
		method: http.MethodPost, path: "/v1/apps/{app}/run", id: "run-beside-app",
		summary: "Run a one-off command in an app's environment. The body is one line of JSON, optionally followed by raw standard input. The response is a stream of server-sent events: began {region, machine, deployment}, " +
			"stdout and stderr {text} or {base64}, and ended {status, reason}. The command stops when the request ends. " +
			"With terminal {type, size {rows, columns}}, standard input is lines of JSON: {keys} in base64, or {size}",
		role: starling.ACLDeployer, place: atApp, stream: true, duplex: true, maxBytes: maxRunInputBytes,
		demand: needsAct(starling.ActRun, byApp(rights.App.ToRun)),
	}, a.runBeside)
}

func (a *api) readOutput(ctx context.Context, in *outputRead) (*huma.StreamResponse, error) {
	field, text := resumedAt(in.LastEventID, in.After)
	at, err := starling.ParseOutputPlace(field, text)
	if err != nil {
		return nil, err
	}
	q := starling.OutputQuery{App: in.App, Region: in.Region, Machine: in.Machine, Process: in.Process, Tail: in.Tail, Follow: in.Follow, After: at,
		Timestamps: in.Timestamps, Since: in.Since}
	if err := q.Check(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	read, err := a.AppIO.AppOutput(ctx, q)
	if err != nil {
		cancel()
		return nil, err
	}
	events := strings.Contains(in.Accept, "text/event-stream")
	kind := "text/plain; charset=utf-8"
	if events {
		kind = "text/event-stream"
	}
	out, err := a.streamed(ctx, kind, func(s *stream) {
		defer cancel()
		whole := starling.OutputText{}
		err := read(func(o starling.Output) error {
			if !events {
				return s.write([]byte(whole.Add(&o)))
			}
			at.Move(&o)
			return writeOutput(s, &o, at)
		})
		if err == nil && events {
			err = s.write([]byte("event: end\ndata: {}\n\n"))
		}
		if err != nil && ctx.Err() == nil {
			a.Logger.Debug("an output's stream ended", "app", in.App, "error", err)
		}
	})
	if err != nil {
		cancel()
	}
	return out, err
}

// writeOutput writes output as a server-sent event, or a keep-alive if it is empty.
func writeOutput(s *stream, o *starling.Output, at starling.OutputPlace) error {
	kind, id := "text", ""
	if len(at) > 0 {
		id = "id: " + at.String() + "\n"
	}
	switch {
	case o.Machines > 0:
		kind = "machines"
	case o.Note != "":
		kind = "note"
	case o.Text == "" && o.At != "": // only a resume position
		return s.write([]byte(id + "\n"))
	case o.Text == "":
		return s.write([]byte(": still here\n\n"))
	}
	data, err := json.Marshal(o)
	if err != nil {
		return fmt.Errorf("encode output: %w", err)
	}
	return s.write([]byte("event: " + kind + "\n" + id + "data: " + string(data) + "\n\n"))
}

func (a *api) runBeside(ctx context.Context, in *runWrite) (*huma.StreamResponse, error) {
	c := callOf(ctx)
	ask, stdin, err := starling.ReadRunRequest(c.stream)
	if err != nil {
		return nil, err
	}
	if app, ok := a.State.App(in.App); ok {
		ask.AuthorizedFor = new(starling.IdentityOf(app))
	}
	if c.token != nil { // the name may have passed to another app while the body was read
		if err := a.decide(c.token, a.subject(in.App).ToRun()...); err != nil {
			return nil, err
		}
	}
	command := a.AppIO.MaskedCommand(ctx, in.App, ask.Command)
	if ask.Terminal != nil {
		command = "in a terminal: " + command
	}
	a.noteCommand(ctx, command)
	ctx, cancel := context.WithCancel(ctx)
	read, err := a.AppIO.RunBeside(ctx, c.actor, in.App, *ask, stdin)
	if err != nil {
		cancel()
		return nil, err
	}
	out, err := a.streamed(ctx, "text/event-stream", func(s *stream) {
		defer cancel()
		if err := read(func(e starling.RunEvent) error { return writeRunEvent(s, &e) }); err != nil && ctx.Err() == nil {
			a.Logger.Info("one-off command was interrupted", "app", in.App, "error", err)
		}
	})
	if err != nil {
		cancel()
	}
	return out, err
}

// printed is a chunk of a command's output.
type printed struct {
	Text   string `json:"text,omitempty"`
	Base64 []byte `json:"base64,omitempty"` // for binary data, or text split within a character
}

func writeRunEvent(s *stream, e *starling.RunEvent) error {
	kind, data := "", any(nil)
	switch {
	case e.Began != nil:
		kind, data = "began", e.Began
	case e.Ended != nil:
		kind, data = "ended", e.Ended
	case len(e.Stdout) > 0:
		kind, data = "stdout", printedOf(e.Stdout)
	case len(e.Stderr) > 0:
		kind, data = "stderr", printedOf(e.Stderr)
	default:
		return s.write([]byte(": still here\n\n"))
	}
	text, err := json.Marshal(data)
	if err != nil {
		return fmt.Errorf("encode command output: %w", err)
	}
	return s.write([]byte("event: " + kind + "\ndata: " + string(text) + "\n\n"))
}

func printedOf(b []byte) printed {
	if utf8.Valid(b) {
		return printed{Text: string(b)}
	}
	return printed{Base64: b}
}
