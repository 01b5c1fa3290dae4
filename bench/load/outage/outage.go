// Package outage judges one app by what its visitors and processes observe. It finds the failed requests that have no
// cause, and the moments at which too many machines were stopped. It does no I/O and reads no clock.
package outage

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

const (
	// recoveryLimit is how long a fault or a bad release explains failures on a machine that does not answer again.
	recoveryLimit = time.Minute
	// incidentGap separates two incidents of one machine.
	incidentGap = 5 * time.Second

	maxIncidents   = 5   // of each kind
	keptEvents     = 100 // of the app
	incidentEvents = 15
)

// Release identifies what a process runs. The zero value means that no release has answered.
type Release struct {
	Version int
	Bad     bool
}

// Request is a visitor's finished request.
type Request struct {
	Machine    string // empty if the balancer had no endpoint
	Sent, Done time.Time
	Release    Release
	Error      string // empty after a success
}

// Counts are the totals of one app or more.
type Counts struct {
	Requests     int `json:"requests"`
	WithoutCause int `json:"requests_failed_without_cause"`
	Returned     int `json:"requests_returned_to_bad_release"` // part of WithoutCause
	ByBadRelease int `json:"requests_failed_by_bad_release"`
	ByFault      int `json:"requests_failed_by_fault"`
	Exceeded     int `json:"max_unavailable_exceeded"` // stops beyond the cap

	PageLoads          int `json:"page_loads"`                 // in which the page itself arrived
	BrokenPages        int `json:"pages_broken"`               // by a missing or wrong asset
	BrokenWithoutCause int `json:"pages_broken_without_cause"` // part of BrokenPages
}

// Add adds o to c.
func (c *Counts) Add(o Counts) {
	c.Requests += o.Requests
	c.WithoutCause += o.WithoutCause
	c.Returned += o.Returned
	c.ByBadRelease += o.ByBadRelease
	c.ByFault += o.ByFault
	c.Exceeded += o.Exceeded
	c.PageLoads += o.PageLoads
	c.BrokenPages += o.BrokenPages
	c.BrokenWithoutCause += o.BrokenWithoutCause
}

// Incident is a series of failures without a cause on one machine, or a stop beyond the cap.
type Incident struct {
	App      string    `json:"app"`
	Machine  string    `json:"machine,omitempty"`
	At       time.Time `json:"at"`
	Until    time.Time `json:"until,omitzero"`
	Problem  string    `json:"problem"`
	Requests int       `json:"requests,omitempty"`
	Events   []string  `json:"events"` // the last ones before At
}

// Judge follows one app. Call it in the order of events, from one goroutine at a time.
type Judge struct {
	Counts
	Failures, Excesses []Incident // the first ones

	app      string
	limit    func(machines int) int
	machines map[string]*machine
	events   []event
}

type event struct {
	at            time.Time
	machine, text string
}

type machine struct {
	region    string
	drained   bool
	listeners int
	listening time.Time // since when the newest process listens
	serves    bool      // a good release has answered a visitor since then
	stopped   bool      // by Starling, while it served

	faults       int // in progress
	fault, bad   excuse
	badVersion   int               // has answered here, and is not replaced yet
	replacements map[int]time.Time // of bad versions
}

// excuse explains a machine's failures until a request that was sent after its cause succeeds.
type excuse struct{ cause, until time.Time }

func excuseFrom(cause time.Time) excuse { return excuse{cause, cause.Add(recoveryLimit)} }

func (e *excuse) covers(t time.Time) bool { return t.Before(e.until) }

func (e *excuse) endWith(success Request) {
	if success.Sent.After(e.cause) && e.covers(success.Done) {
		e.until = success.Done
	}
}

func (m *machine) faulty(t time.Time) bool { return m.faults > 0 || m.fault.covers(t) }

// New returns a judge. For an app that stops first, limit returns how many of a region's machines may be stopped.
// It is nil if releases overlap.
func New(app string, limit func(machines int) int) *Judge {
	return &Judge{app: app, limit: limit, machines: map[string]*machine{}}
}

// Join adds a machine. The other methods accept only machines that have joined.
func (j *Judge) Join(at time.Time, name, region string) {
	j.machines[name] = &machine{region: region, replacements: map[int]time.Time{}}
	j.Note(at, name, "joins")
}

// Note records an event for later incidents. Without a machine, it concerns the whole app.
func (j *Judge) Note(at time.Time, machine, text string) {
	j.events = append(j.events[max(0, len(j.events)-keptEvents):], event{at, machine, text})
}

// Fault records an injected fault, before it takes effect.
func (j *Judge) Fault(at time.Time, name, kind string) {
	m := j.machines[name]
	m.faults++
	m.stopped, m.badVersion = false, 0 // the machine may repeat an interrupted switch
	j.Note(at, name, kind)
}

// Repair ends a fault.
func (j *Judge) Repair(at time.Time, name string) {
	m := j.machines[name]
	m.faults--
	m.fault = excuseFrom(at)
	j.Note(at, name, "may recover")
}

// Drain records the start or end of a drain. It explains no failure, but its stops are the operator's and outside the cap.
func (j *Judge) Drain(at time.Time, name string, drained bool) {
	m := j.machines[name]
	m.drained, m.stopped = drained, false
	j.Note(at, name, fmt.Sprint("drained: ", drained))
}

// Start records a new process.
func (j *Judge) Start(at time.Time, name string, r Release) {
	m := j.machines[name]
	if _, replaced := m.replacements[r.Version]; r.Bad && !replaced && j.limit != nil {
		m.bad = excuseFrom(at) // no previous release runs beside it
	}
	j.Note(at, name, fmt.Sprintf("v%d starts", r.Version))
}

// Listen records that a process accepts connections.
func (j *Judge) Listen(at time.Time, name string, r Release) {
	m := j.machines[name]
	m.listeners++
	m.listening, m.serves, m.stopped = at, false, false
	j.Note(at, name, fmt.Sprintf("v%d listens", r.Version))
}

// Stop records that a process no longer listens.
func (j *Judge) Stop(at time.Time, name string, r Release) {
	m := j.machines[name]
	m.listeners--
	j.Note(at, name, fmt.Sprintf("v%d stops", r.Version))
	if j.limit == nil || m.listeners > 0 || !m.serves || m.drained || m.faulty(at) {
		return
	}
	m.stopped = true
	var stopped []string
	total := 0
	for name, other := range j.machines {
		if other.region == m.region {
			total++
			if other.stopped {
				stopped = append(stopped, name)
			}
		}
	}
	if limit := j.limit(total); len(stopped) > limit {
		if j.Exceeded++; len(j.Excesses) < maxIncidents {
			slices.Sort(stopped)
			j.Excesses = append(j.Excesses, j.incident(at, "", fmt.Sprintf("%v are stopped, but the cap is %d of %d", stopped, limit, total)))
		}
	}
}

// Request judges a request.
func (j *Judge) Request(r Request) {
	j.Requests++
	m := j.machines[r.Machine]
	if m == nil {
		j.unrouted(r)
		return
	}
	replacedAt, replaced := m.replacements[r.Release.Version]
	if replaced && r.Sent.After(replacedAt) {
		j.Returned++
		j.withoutCause(r, fmt.Sprintf("the bad release v%d answered after it had been replaced", r.Release.Version))
		return
	}
	if r.Release.Bad && !replaced {
		m.bad, m.badVersion = excuseFrom(r.Done), r.Release.Version
	}
	switch {
	case r.Error == "":
		if !r.Release.Bad {
			m.served(r)
		}
	case r.Release.Bad || m.bad.covers(r.Sent):
		j.ByBadRelease++
	case m.faulty(r.Sent):
		j.ByFault++
	default:
		j.withoutCause(r, r.Error)
	}
}

// Page is a page that a visitor has received.
type Page struct {
	release              Release
	broken, withoutCause bool
}

// Page counts a page that a release has served. Request judges the request for it.
func (j *Judge) Page(r Release) *Page {
	j.PageLoads++
	return &Page{release: r}
}

// Asset judges a request for an asset of a page. The page of a bad release explains a failure on any machine.
func (j *Judge) Asset(p *Page, r Request) {
	before := j.WithoutCause
	switch {
	case r.Error == "":
		j.Requests++
		return // the proxy may have answered, so this does not show that a good release runs
	case p.release.Bad:
		j.Requests++
		j.ByBadRelease++
	default:
		j.Request(r)
	}
	if !p.broken {
		p.broken = true
		j.BrokenPages++
	}
	if j.WithoutCause > before && !p.withoutCause {
		p.withoutCause = true
		j.BrokenWithoutCause++
	}
}

func (m *machine) served(r Request) {
	m.serves = m.serves || r.Sent.After(m.listening)
	m.fault.endWith(r)
	m.bad.endWith(r)
	if m.badVersion != 0 && r.Sent.After(m.bad.cause) {
		m.replacements[m.badVersion], m.badVersion = r.Done, 0
	}
}

// unrouted judges a request that found no endpoint. It has a cause only if faults and bad releases have left no more
// machines than Starling may stop.
func (j *Judge) unrouted(r Request) {
	var bad, faulty, spare int
	for _, m := range j.machines {
		switch {
		case m.drained:
		case m.bad.covers(r.Sent):
			bad++
		case m.faulty(r.Sent):
			faulty++
		default:
			spare++
		}
	}
	if j.limit != nil {
		spare -= j.limit(len(j.machines))
	}
	switch {
	case spare > 0 || bad+faulty == 0:
		j.withoutCause(r, r.Error)
	case bad > 0:
		j.ByBadRelease++
	default:
		j.ByFault++
	}
}

func (j *Judge) withoutCause(r Request, problem string) {
	j.WithoutCause++
	i := slices.IndexFunc(j.Failures, func(f Incident) bool { return f.Machine == r.Machine && r.Done.Sub(f.Until) < incidentGap })
	if i < 0 {
		if i = len(j.Failures); i == maxIncidents {
			return
		}
		j.Failures = append(j.Failures, j.incident(r.Done, r.Machine, problem))
	}
	j.Failures[i].Requests++
	j.Failures[i].Until = r.Done
}

func (j *Judge) incident(at time.Time, machine, problem string) Incident {
	var events []string
	for _, e := range j.events {
		if machine == "" || e.machine == "" || e.machine == machine {
			events = append(events, fmt.Sprintf("%+.1fs %s: %s", e.at.Sub(at).Seconds(), cmp.Or(e.machine, j.app), e.text))
		}
	}
	return Incident{App: j.app, Machine: machine, At: at, Problem: problem, Events: events[max(0, len(events)-incidentEvents):]}
}
