package rpc

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Routes that a machine serves to the servers of its region, on a dedicated stream kind. A server forwards requests
// from other regions' servers, which use the prefix ViaServer. All take ?machine=, ?app= and an AppRef, and respond
// with JSON lines.
const (
	RouteMachineApp    = "GET /app/v1/state"  // one AppState
	RouteMachineOutput = "GET /app/v1/output" // OutputParts; ?tail=, ?follow=, ?after=, ?process=
	RouteMachineRun    = "POST /app/v1/run"   // starling.RunEvents; the body: a starling.RunRequest on a line, then standard input
	RouteMachineClean  = "POST /app/v1/clean" // Cleanings, until one is Done

	ViaServer = "/machine"
)

// StreamAliveEvery is the keep-alive interval of a stream.
const StreamAliveEvery = 10 * time.Second

const maxStreamLineBytes = 1 << 20

// AppMachines lists the machines that run an app in a region.
type AppMachines struct {
	Total    int      `json:"total"`              // targets that are alive
	Machines []string `json:"machines,omitempty"` // MaxAppMachines of them at most, by name
	Dead     []string `json:"dead,omitempty"`     // the requested machine, if it is known but not alive
}

// MaxAppMachines bounds the machine names in a response.
const MaxAppMachines = 256

// AppState is an app's status on a machine.
type AppState struct {
	Deployment string `json:"deployment,omitempty"` // the deployment whose release is running; empty: none
	Well       bool   `json:"well,omitempty"`
	Reason     string `json:"reason,omitempty"` // why Well is false
	// Jobs are the scheduled jobs that it can start.
	Jobs []string `json:"jobs,omitempty"`
	// SeparatesApps is set if the machine omits output from before the request's AppRef.Deleted.
	SeparatesApps bool `json:"separates_apps,omitempty"`
	// Written answers WrittenBefore. It is nil if there are no such files.
	Written []starling.WrittenFiles `json:"written_files,omitempty"`
}

// Cleaning is the progress of removing the files that a machine has set aside.
type Cleaning struct {
	Done  bool   `json:"done,omitempty"`
	Error string `json:"error,omitempty"`
}

// WrittenBefore is the parameter of RouteMachineApp that asks for AppState.Written. Its value is empty or a deployment's ID.
const WrittenBefore = "written_before"

// OutputPart is a piece of an app's output on a machine. A part without text or note is a keep-alive.
type OutputPart struct {
	Text string `json:"text,omitempty"`
	Note string `json:"note,omitempty"`
	At   string `json:"at,omitempty"` // the log position after this part
	// Masked is set if the machine masked secrets in all of the app's log files when it wrote them.
	Masked bool `json:"masked,omitempty"`
}

// AppMachines queries a region's leader for the machines that run an app or a process, or only for machine if that is not empty.
func (c *Client) AppMachines(ctx context.Context, app, process, machine string) (AppMachines, error) {
	q := url.Values{"app": {app}}
	if process != "" {
		q.Set("process", process)
	}
	if machine != "" {
		q.Set("machine", machine)
	}
	return RouteAppMachines.WithQuery(q).Call(ctx, c, None{})
}

// Lines is a stream of JSON lines. The caller must close it.
type Lines struct {
	body io.Closer
	scan *bufio.Scanner
	end  context.CancelFunc
}

// Next decodes the next line into v. It returns io.EOF at the end of the stream.
func (l *Lines) Next(v any) error {
	line, err := l.Raw()
	if err != nil {
		return err
	}
	return json.Unmarshal(line, v)
}

// Raw returns the next line undecoded, without its line ending. The slice is valid until the next call.
func (l *Lines) Raw() ([]byte, error) {
	if l.scan.Scan() {
		return l.scan.Bytes(), nil
	}
	if err := l.scan.Err(); err != nil {
		return nil, fmt.Errorf("%w: %w", starling.ErrUnavailable, err)
	}
	return nil, io.EOF
}

// Close closes the stream and cancels the request.
func (l *Lines) Close() error {
	l.end()
	return l.body.Close()
}

// MachineQuery returns the query parameters that select an app on a machine.
func MachineQuery(machine, app string) url.Values {
	return url.Values{"machine": {machine}, "app": {app}}
}

// OutputQuery extends MachineQuery to select the app's output after a log position.
func OutputQuery(machine string, ask *starling.OutputQuery, tail int, after string) url.Values {
	q := MachineQuery(machine, ask.App)
	q.Set("tail", strconv.Itoa(tail))
	q.Set("follow", strconv.FormatBool(ask.Follow))
	if after != "" {
		q.Set("after", after)
	}
	if ask.Process != "" {
		q.Set("process", ask.Process)
	}
	if ask.Timestamps {
		q.Set("timestamps", "true")
	}
	if !ask.Since.IsZero() {
		q.Set("since", strconv.FormatInt(ask.Since.Unix(), 10))
	}
	return q
}

// StreamWithin is how long a stream may take to begin.
const StreamWithin = 5 * time.Second

// Stream calls one of a machine's routes; via is empty or ViaServer. The stream ends with ctx.
func (c *Client) Stream(ctx context.Context, via, route string, q url.Values, body io.Reader) (*Lines, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	slow := fmt.Errorf("%w: no answer within %s", starling.ErrUnavailable, StreamWithin)
	late := time.AfterFunc(StreamWithin, func() { cancel(slow) })
	res, err := c.open(ctx, via, route, q, body)
	if !late.Stop() || err != nil {
		if err == nil { // the response arrived just as the timer fired
			_, err = res.Body.Close(), slow
		}
		if cause := context.Cause(ctx); cause != nil {
			err = cause
		}
		cancel(nil)
		return nil, err
	}
	scan := bufio.NewScanner(res.Body)
	scan.Buffer(nil, maxStreamLineBytes)
	return &Lines{res.Body, scan, func() { cancel(nil) }}, nil
}

// open sends a request and returns the response if it is successful. The caller must close its body.
func (c *Client) open(ctx context.Context, via, route string, q url.Values, body io.Reader) (*http.Response, error) {
	method, path, _ := strings.Cut(route, " ")
	if len(q) > 0 {
		path += "?" + q.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://starling"+via+path, body)
	if err != nil {
		return nil, err
	}
	req.Header.Set(HeaderProtocol, protocol)
	res, err := c.do(req)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", starling.ErrUnavailable, err)
	}
	if res.StatusCode < 300 {
		return res, nil
	}
	defer res.Body.Close()
	b, err := io.ReadAll(io.LimitReader(res.Body, maxStreamLineBytes))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", starling.ErrUnavailable, err)
	}
	return nil, decodeProblem(res.StatusCode, b)
}

// LineWriter writes a response as a stream of JSON lines.
type LineWriter struct {
	w  http.ResponseWriter
	rc *http.ResponseController
}

// lineWriteTimeout is the write timeout for one line.
const lineWriteTimeout = time.Minute

// WriteLines begins a stream of lines.
func WriteLines(w http.ResponseWriter) *LineWriter {
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.WriteHeader(http.StatusOK)
	return &LineWriter{w, http.NewResponseController(w)}
}

// Write sends one line, v in JSON.
func (l *LineWriter) Write(v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return l.Raw(b)
}

// Raw sends one line as it is.
func (l *LineWriter) Raw(line []byte) error {
	if err := l.rc.SetWriteDeadline(time.Now().Add(lineWriteTimeout)); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	if _, err := l.w.Write(append(bytes.Clone(line), '\n')); err != nil {
		return err
	}
	return l.rc.Flush()
}

// End clears the write deadline for the next request on the connection.
func (l *LineWriter) End() {
	_ = l.rc.SetWriteDeadline(time.Time{}) // fails only if no deadline applies, as on a closed connection
}
