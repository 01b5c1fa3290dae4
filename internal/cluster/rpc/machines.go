package rpc

import (
	"context"
	"net/url"
	"strconv"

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
