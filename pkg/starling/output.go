package starling

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

// Limits on reading apps' output.
const (
	DefaultTailLines     = 100    // per machine
	MaxTailLines         = 10_000 // per machine
	MaxMachinesFollowed  = 32     // per reader
	maxOutputPlaceBytes  = MaxMachinesFollowed * (2*63 + 40)
	maxMachinePlaceBytes = 40
)

var partRE = lazyregexp.New(`^[a-z][a-z0-9-]{0,31}(\.[1-9][0-9]?)?$`)

// checkPart validates the name of a process or of one of its copies. The empty name is allowed.
func checkPart(name string) error {
	if name != "" && !partRE().MatchString(name) {
		return WithHint("process", "use the name from the app file, or a name like web.2 for one copy", "%.80q is not a process name", name)
	}
	return nil
}

// OutputQuery selects the output of an app's processes to read.
type OutputQuery struct {
	App     string
	Region  string // machines of this region only; empty: of all
	Machine string // this one only; empty: all that run the app
	Process string // only lines of this process of the app, as web, or of one of its copies, as web.2; empty: all
	Tail    int    // number of most recent lines per machine
	Follow  bool   // keep streaming new output
	After   OutputPlace

	Timestamps bool      // start each line with the second in which it was written
	Since      time.Time // leave out earlier lines; zero: none
}

// Check validates the query.
func (q *OutputQuery) Check() error {
	for field, name := range map[string]string{"region": q.Region, "machine": q.Machine} {
		if name == "" {
			continue
		}
		if err := CheckName(field, name); err != nil {
			return err
		}
	}
	if err := checkPart(q.Process); err != nil {
		return err
	}
	if q.Tail < 0 || q.Tail > MaxTailLines {
		return Invalidf("tail", "%d lines: want 0 to %d", q.Tail, MaxTailLines)
	}
	return nil
}

// Output is a piece of what an app has printed on one machine.
type Output struct {
	Region  string `json:"region,omitempty"`
	Machine string `json:"machine,omitempty"`
	Text    string `json:"text,omitempty"` // whole lines, except for prompts and very long lines
	Note    string `json:"note,omitempty"` // in place of text: what is missing, and why
	// Machines, set instead of Text, is the number of machines that are read from this point on.
	Machines int    `json:"machines,omitempty"`
	At       string `json:"-"` // the cursor after this piece; empty: unchanged; OutputOver: the machine is no longer read
}

// OutputOver is the value of Output.At when a machine's output is no longer read.
const OutputOver = "over"

// OutputText merges the output of machines into one text. With several machines, each line starts with its machine's name.
type OutputText struct {
	several bool
	last    string            // the machine that wrote last
	midLine bool              // the last text did not end with a newline
	regions map[string]string // by machine name, which is unique only within a region
}

// Add returns the text to print for o.
func (t *OutputText) Add(o *Output) string {
	if o.Machines > 0 {
		t.several = o.Machines > 1
		return ""
	}
	who := t.name(o)
	var b strings.Builder
	if t.midLine && (who != t.last || o.Note != "") {
		b.WriteString("\n")
		t.midLine = false
	}
	t.last = who
	switch {
	case o.Note != "" && who != "":
		return b.String() + "--- " + who + ": " + o.Note + "\n"
	case o.Note != "":
		return b.String() + "--- " + o.Note + "\n"
	case !t.several:
		b.WriteString(o.Text)
		t.midLine = o.Text != "" && !strings.HasSuffix(o.Text, "\n")
		return b.String()
	}
	for line := range strings.Lines(o.Text) {
		if !t.midLine {
			b.WriteString(who + ": ")
		}
		b.WriteString(line)
		t.midLine = !strings.HasSuffix(line, "\n")
	}
	return b.String()
}

func (t *OutputText) name(o *Output) string {
	if t.regions == nil {
		t.regions = map[string]string{}
	}
	switch region, known := t.regions[o.Machine]; {
	case o.Machine == "":
		return ""
	case !known:
		t.regions[o.Machine] = o.Region
	case region != o.Region:
		return o.Region + "/" + o.Machine
	}
	return o.Machine
}

// OutputPlace holds a read cursor for each machine's output. Its text form, used in Last-Event-ID, is a list such as
// "eu/web-1=1a2b.300,us/web-1=3c4d.12". Cursors are opaque except to their machine.
type OutputPlace map[string]string

// Move advances the cursor of o's machine past o.
func (p OutputPlace) Move(o *Output) {
	switch machine := o.Region + "/" + o.Machine; o.At {
	case "":
	case OutputOver:
		delete(p, machine)
	default:
		p[machine] = o.At
	}
}

// Of returns a machine's cursor, or "" if there is none.
func (p OutputPlace) Of(region, machine string) string { return p[region+"/"+machine] }

func (p OutputPlace) String() string {
	var parts []string
	for _, machine := range slices.Sorted(maps.Keys(p)) {
		parts = append(parts, machine+"="+p[machine])
	}
	return strings.Join(parts, ",")
}

// ParseOutputPlace parses the result of OutputPlace.String. An empty string yields no cursors.
func ParseOutputPlace(field, s string) (OutputPlace, error) {
	out := OutputPlace{}
	if s == "" {
		return out, nil
	}
	if len(s) > maxOutputPlaceBytes {
		return nil, Invalidf(field, "%d bytes exceed the limit of %d", len(s), maxOutputPlaceBytes)
	}
	for part := range strings.SplitSeq(s, ",") {
		machine, at, _ := strings.Cut(part, "=")
		region, name, _ := strings.Cut(machine, "/")
		if CheckName(field, region) != nil || CheckName(field, name) != nil || !isMachinePlace(at) {
			return nil, Invalidf(field, "%.80q: want REGION/MACHINE=PLACE,…, the ID of an output event", part)
		}
		out[machine] = at
	}
	return out, nil
}

func isMachinePlace(s string) bool {
	return s != "" && len(s) <= maxMachinePlaceBytes && strings.Trim(s, "0123456789abcdef.") == ""
}

// WrittenFiles describes the files that a release has created or changed in its own directory on one machine.
// Other releases do not have them.
type WrittenFiles struct {
	Region  string   `json:"region"`
	Machine string   `json:"machine"`
	Dir     string   `json:"dir"`               // holds the release in files/, and in aside/ what the agent has moved out of it
	Paths   []string `json:"paths"`             // up to five examples, relative to Dir
	Count   int      `json:"count"`             // files found
	Partial bool     `json:"partial,omitempty"` // the search did not cover all files

	Previous bool `json:"previous,omitempty"` // another release has replaced this one
	// SetAside says that their releases are removed. Dir then has a directory for each, and stays until it is cleaned.
	SetAside bool `json:"set_aside,omitempty"`
	// Volumes says that Paths are a container's unnamed volumes, of which each release has its own.
	Volumes bool `json:"volumes,omitempty"`
}

// Cleaning is the result of removing the files that machines have set aside.
type Cleaning struct {
	Machines int      `json:"machines"`         // that are selected and alive
	Cleaned  int      `json:"cleaned"`          // of those; at most 256 in each region
	Errors   []string `json:"errors,omitempty"` // the first ones
}

// Limits of one-off commands; see RunRequest.
const (
	MaxRunBytes   = 64 << 10 // of a command with its arguments
	MaxRunArgs    = 1024
	MaxRunTimeout = 24 * time.Hour
	maxRunProgram = 100 // bytes of the program's name in events
	maxRunRequest = 6*MaxRunBytes + 4<<10
)

// RunRequest asks for a one-off command on a machine that runs an app. The command gets the user, working directory,
// variables, secrets and limits of the app's release.
type RunRequest struct {
	Command []string `json:"command"`           // passed literally, without variable expansion
	Region  string   `json:"region,omitempty"`  // on a machine of this region
	Machine string   `json:"machine,omitempty"` // empty: any machine on which the app is healthy
	Process string   `json:"process,omitempty"` // the process whose settings to use; empty: those of hooks
	Timeout Duration `json:"timeout,omitempty"` // the command is terminated after this time; 0: MaxRunTimeout

	Terminal *Terminal `json:"terminal,omitempty"` // nil: the command has pipes

	// AuthorizedFor is set by the server that checked the permissions. Clients do not send it.
	AuthorizedFor *AppIdentity `json:"-"`
}

// Check validates the request.
func (r *RunRequest) Check() error {
	if len(r.Command) == 0 || r.Command[0] == "" {
		return WithHint("command", "specify a program and its arguments, e.g. starling run APP -- ls -l", "is missing")
	}
	size := 0
	for _, arg := range r.Command {
		size += len(arg)
		if strings.ContainsRune(arg, 0) {
			return Invalidf("command", "must not contain a NUL byte")
		}
	}
	if size > MaxRunBytes || len(r.Command) > MaxRunArgs {
		return Invalidf("command", "%d arguments totalling %d bytes exceed the limit of %d arguments and %d bytes; pass long input on standard input", len(r.Command), size, MaxRunArgs, MaxRunBytes)
	}
	for field, name := range map[string]string{"region": r.Region, "machine": r.Machine} {
		if name == "" {
			continue
		}
		if err := CheckName(field, name); err != nil {
			return err
		}
	}
	if err := checkPart(r.Process); err != nil {
		return err
	}
	if r.Timeout < 0 || r.Timeout.D() > MaxRunTimeout {
		return Invalidf("timeout", "%s is not between 0 and %s", r.Timeout, MaxRunTimeout)
	}
	return r.Terminal.check()
}

// ReadRunRequest reads a request from the first line of a stream, in JSON. What follows is the command's standard input.
func ReadRunRequest(r io.Reader) (*RunRequest, io.Reader, error) {
	in := bufio.NewReaderSize(r, maxRunRequest)
	line, err := in.ReadSlice('\n')
	switch {
	case errors.Is(err, bufio.ErrBufferFull):
		return nil, nil, Invalidf("command", "is longer than %d bytes, or is not on a line of its own", MaxRunBytes)
	case err != nil && !errors.Is(err, io.EOF):
		return nil, nil, fmt.Errorf("read run request: %w: %w", ErrUnavailable, err)
	}
	ask := &RunRequest{}
	if err := json.Unmarshal(line, ask); err != nil {
		return nil, nil, WithHint("body", `begin it with a line like {"command": ["ls", "-l"]}`, "the first line is not a valid request: %v", err)
	}
	return ask, in, ask.Check()
}

// Program returns the program's name without its arguments, which may be confidential.
func (r *RunRequest) Program() string {
	return Clip(strings.ToValidUTF8(r.Command[0], "?"), maxRunProgram)
}

// RunEvent is one message in the stream of a running command. At most one field is set; an empty event is a keep-alive.
type RunEvent struct {
	Began  *RunBegan `json:"began,omitempty"` // the first
	Stdout []byte    `json:"stdout,omitempty"`
	Stderr []byte    `json:"stderr,omitempty"`
	Ended  *RunEnded `json:"ended,omitempty"` // the last
}

// RunBegan says where a command runs.
type RunBegan struct {
	Region     string `json:"region"`
	Machine    string `json:"machine"`
	Deployment string `json:"deployment"` // the deployment of the release that the command uses
	Terminal   bool   `json:"terminal,omitempty"`
}

// RunEnded says how a command has ended.
type RunEnded struct {
	Status int    `json:"status"`           // exit status as in shells: 128+N after signal N, 127 if the program is not found, 126 if it cannot be run
	Reason string `json:"reason,omitempty"` // set if the command did not exit by itself
	Masked bool   `json:"masked,omitempty"` // a secret in the standard output was replaced with ***
}
