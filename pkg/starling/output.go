package starling

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Bounds of reading what apps print on their machines.
const (
	DefaultTailLines     = 100    // of each machine
	MaxTailLines         = 10_000 // likewise
	MaxMachinesFollowed  = 32     // whose output one reader gets
	maxOutputPlaceBytes  = MaxMachinesFollowed * (2*63 + 40)
	maxMachinePlaceBytes = 40
)

var partRE = regexp.MustCompile(`^[a-z][a-z0-9-]{0,31}(\.[1-9][0-9]?)?$`)

// checkPart refuses what cannot be the name of an app's process or of a copy of one; empty is none.
func checkPart(name string) error {
	if name != "" && !partRE.MatchString(name) {
		return WithHint("process", "use the name from the app file, or a name like web.2 for one copy", "%.80q is not a process name", name)
	}
	return nil
}

// OutputQuery says what to read of what an app's processes have printed.
type OutputQuery struct {
	App     string
	Region  string // machines of this region only; empty: of all
	Machine string // this one only; empty: all that run the app
	Process string // only lines of this process of the app, as web, or of one of its copies, as web.2; empty: all
	Tail    int    // lines before the present end, of each machine
	Follow  bool   // go on with what is printed from now on
	After   OutputPlace

	Timestamps bool      // start each line with the second in which it was written
	Since      time.Time // leave out earlier lines; zero: none
}

// Check refuses a query that makes no sense.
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
	Text    string `json:"text,omitempty"` // whole lines, but for a prompt and what is very long
	Note    string `json:"note,omitempty"` // in place of text: what is missing, and why
	// Machines, in place of text, is how many are read from here on.
	Machines int    `json:"machines,omitempty"`
	At       string `json:"-"` // the place after it; empty: where it was; OutputOver: the machine is not read any more
}

// OutputOver is the place in an output that nobody reads on.
const OutputOver = "over"

// OutputText makes one text of the output of machines: with a machine's name before each line, where there are several.
type OutputText struct {
	several bool
	last    string            // whose text came last
	midLine bool              // and did not end its line
	regions map[string]string // of each name; names are unique in a region only
}

// Add returns what o adds to the text.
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

// OutputPlace says how far the output of each machine has been read. As text, which is what Last-Event-ID carries, it is a list
// like "eu/web-1=1a2b.300,us/web-1=3c4d.12". What stands after = only the machine understands.
type OutputPlace map[string]string

// Move takes in the place of a piece.
func (p OutputPlace) Move(o *Output) {
	switch machine := o.Region + "/" + o.Machine; o.At {
	case "":
	case OutputOver:
		delete(p, machine)
	default:
		p[machine] = o.At
	}
}

// Of returns the place in one machine's output; empty: none is known.
func (p OutputPlace) Of(region, machine string) string { return p[region+"/"+machine] }

func (p OutputPlace) String() string {
	var parts []string
	for _, machine := range slices.Sorted(maps.Keys(p)) {
		parts = append(parts, machine+"="+p[machine])
	}
	return strings.Join(parts, ",")
}

// ParseOutputPlace reads what String gave; "" is no place at all.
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
