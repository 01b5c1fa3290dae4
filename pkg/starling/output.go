package starling

import (
	"maps"
	"slices"
	"strconv"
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

// AccessLogProcess selects the proxy's access log in an OutputQuery, unless a process has that name.
const AccessLogProcess = "access"

// MissingOutput explains why a release writes no lines for a process or one of its copies. It is empty if the release can.
func (d *DeploySpec) MissingOutput(part string) string {
	name, number, _ := strings.Cut(part, ".")
	nth, _ := strconv.Atoi(number) // zero for all copies
	names := slices.Concat(slices.Sorted(maps.Keys(d.Processes)), slices.Sorted(maps.Keys(d.Jobs)))
	switch {
	case slices.Contains(names, name) && nth > max(1, d.Processes[name].Count):
		return "the current release has no copy " + part + ": ask for " + name
	case part == "" || slices.Contains(names, name) || part == AccessLogProcess && d.HasAccessLog():
		return ""
	case part == AccessLogProcess:
		return "the current release writes no access log: set access_log = true in the proxy block, and deploy"
	case len(names) == 0:
		return "the current release has no process or job named " + name + ": ask for all of its output"
	}
	return "the current release has no process or job named " + name + ": use one of " + strings.Join(names, ", ")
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
