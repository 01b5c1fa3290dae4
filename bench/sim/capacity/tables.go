package capacity

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/spf13/pflag"

	"github.com/starlingdeploy/starling/bench/trial"
)

// Assumption is one flag, with the value that the answer used.
type Assumption struct {
	Flag    string `json:"flag"`
	Value   string `json:"value"`
	Meaning string `json:"meaning"`
}

func assumptions(d *Description) (all []Assumption) {
	var bound Description
	p := pflag.NewFlagSet("", pflag.ContinueOnError)
	p.SortFlags = false
	bound.flags(p)
	bound = *d
	p.VisitAll(func(f *pflag.Flag) {
		_, meaning := pflag.UnquoteUsage(f)
		if f.Value.String() != "0" { // a derived value needs no word on how to ask for it
			meaning, _, _ = strings.Cut(meaning, "; 0: ")
		}
		all = append(all, Assumption{Flag: f.Name, Value: f.Value.String(), Meaning: meaning})
	})
	return all
}

// verdict is the answer in a few sentences, with every cause of a miss.
func (a *Answer) verdict(d *Description) string {
	lead := "It does not hold"
	if a.Holds {
		lead = "It holds"
	}
	lines := []string{fmt.Sprintf("%s: with %s and %s a day, %s end within %s. The target is %s.", lead,
		count(d.Machines, "machine"), count(d.Deployments, "deployment"), share(a.InTime), span(d.Deadline.Seconds()), share(d.Target))}
	add := func(applies bool, format string, args ...any) {
		if applies {
			lines = append(lines, fmt.Sprintf(format, args...))
		}
	}
	add(a.Replaced >= 0.01, "%s of the commits are not built, and ship with a newer one that replaces them in the queue.", share(a.Replaced))
	add(!a.CachesFit, "The caches of a region need %s of disk. Raise --caches or --cache-disk.", size(a.CacheDisk))
	add(!a.reachable, "With unlimited resources, %s would be in time. Builds, uploads (--worker-rate), waves and waits for an app's previous deployment take too long for --deadline.", share(a.BestInTime))
	add(a.GivesOut == nil, "Nothing gives out up to %g times the load.", a.MostLoad)
	if g := a.GivesOut; g != nil {
		name, at := "", d.Times(g.Load)
		if i := slices.IndexFunc(resources, func(r resource) bool { return r.flag == g.What }); i >= 0 {
			name = fmt.Sprintf("%s (--%s)", resources[i].name, g.What)
		} else if g.What == "deadline" && a.reachable {
			name = "the apps, whose deployments wait for each other"
		}
		add(name != "", "First to give out: %s, at %g times the load, or %s a day and %s in the busiest hour.",
			name, g.Load, count(at.Deployments, "deployment"), number(float64(at.BusiestHour)))
	}
	return strings.Join(lines, "\n")
}

func (a *Answer) timesTable(d *Description) trial.Table {
	t := trial.Table{Title: "How long deployments take", Columns: []string{"", "median", "95th percentile"}}
	t.Rows = append(t.Rows, []string{"from the commit until healthy", d.total(a.Total.P50), d.total(a.Total.P95)})
	for _, name := range phaseNames {
		if times, ok := a.Phases[name]; ok {
			t.Rows = append(t.Rows, []string{"– " + name, span(times.P50), span(times.P95)})
		}
	}
	t.Note = fmt.Sprintf("One deployment to all %s machines of an idle fleet takes %s, or %s if every byte is new.",
		number(float64(d.Machines)), span(a.Alone.Change), span(a.Alone.Whole))
	return t
}

func (a *Answer) needsTable(d *Description) trial.Table {
	t := trial.Table{Title: "What is needed", Columns: []string{"", "needed", "assumed", "alone gives out at"}}
	for _, r := range resources {
		if n, ok := a.Needs[r.flag]; ok && (r.flag != "wan-rate" || d.Regions > 1) {
			amount := func(x float64) string { return strings.TrimSpace(number(x) + " " + r.unit) }
			limit := fmt.Sprintf("above %g ×", a.MostLoad)
			if n.GivesOutAt > 0 {
				limit = fmt.Sprintf("%g ×", n.GivesOutAt)
			}
			t.Rows = append(t.Rows, []string{r.name, amount(n.Needed), amount(n.Assumed), limit})
		}
	}
	cacheDisk := "–"
	if n, ok := a.Needs["caches"]; ok {
		cacheDisk = humanize.SIWithDigits(n.Assumed*float64(d.CacheDisk), 2, "B")
	}
	t.Rows = append(t.Rows, []string{"disk of a region's caches", size(a.CacheDisk), cacheDisk, "–"}, []string{"disk of a machine", size(a.MachineDisk), "–", "–"})
	goal := "meets the target"
	if !a.reachable {
		goal = "makes hardly more deployments late than unlimited resources"
	}
	t.Note = fmt.Sprintf("A need is the least that %s, plus %s. Resources that run short together give out earlier than alone.", goal, share(d.Headroom))
	return t
}

func (a *Answer) growthTable(d *Description) trial.Table {
	t := trial.Table{Title: "As the load grows", Columns: []string{"load", "deployments a day", "median", "95th percentile", "in time"}}
	for _, day := range a.Growth {
		t.Rows = append(t.Rows, []string{fmt.Sprintf("%g ×", day.Load), number(float64(day.Deployments)), d.total(day.Total.P50), d.total(day.Total.P95), share(day.InTime)})
	}
	return t
}

func (a *Answer) assumptionsTable() trial.Table {
	t := trial.Table{Title: "Assumptions", Columns: []string{"", "flag", "value"}}
	for _, x := range a.Assumptions {
		t.Rows = append(t.Rows, []string{x.Meaning, "--" + x.Flag, x.Value})
	}
	return t
}

// outcome has the text for a terminal, which ends with the verdict, and the page's pictures.
func (a *Answer) outcome(d *Description) *trial.Outcome {
	tables := []trial.Table{a.timesTable(d), a.needsTable(d)}
	if len(a.Growth) > 0 {
		tables = append(tables, a.growthTable(d))
	}
	assumed := a.assumptionsTable()
	var text strings.Builder
	for _, t := range append([]trial.Table{assumed}, tables...) {
		text.WriteString(t.Text() + "\n")
	}
	return &trial.Outcome{
		Result: a, Text: text.String(), Verdict: a.verdict(d),
		Pictures: trial.Pictures{Tables: tables, Curves: a.curves(d), Details: []trial.Table{assumed}},
	}
}

func (a *Answer) curves(d *Description) []trial.Curves {
	hours, inTime := d.Hours(), int(math.Round(a.InTime*float64(len(a.seconds))))
	all := []trial.Curves{
		{Title: "Deployments that have ended", X: "minutes after the commit", Y: "%", MaxX: d.Deadline.Minutes(), MaxY: 100, Lines: []trial.Line{
			trial.NewLine("ended", trial.Strong, 1, inTime, func(i int) (float64, float64) { return a.seconds[i] / 60, 100 * float64(i+1) / float64(len(a.seconds)) }),
		}},
		{Title: "Deployments in each hour", X: "hour of the day", Lines: []trial.Line{
			trial.NewLine("deployments", trial.Strong, 1, 2*len(hours), func(i int) (float64, float64) { return float64((i + 1) / 2), float64(hours[i/2]) }),
		}},
	}
	if len(a.Growth) == 0 {
		return all
	}
	byLoad := func(name string, kind trial.Kind, y func(Day) float64) trial.Line {
		return trial.NewLine(name, kind, 1, len(a.Growth), func(i int) (float64, float64) { return a.Growth[i].Load, y(a.Growth[i]) })
	}
	return append(all,
		trial.Curves{Title: "Time, as the load grows", X: "times the load", Y: "min", Lines: []trial.Line{
			byLoad("median", trial.Own, func(day Day) float64 { return day.Total.P50 / 60 }),
			byLoad("95th percentile", trial.Own, func(day Day) float64 { return day.Total.P95 / 60 }),
			byLoad("deadline", trial.Bound, func(Day) float64 { return d.Deadline.Minutes() }),
		}},
		trial.Curves{Title: "Share in time, as the load grows", X: "times the load", Y: "%", Lines: []trial.Line{
			byLoad("in time", trial.Strong, func(day Day) float64 { return 100 * day.InTime }),
		}})
}

// total writes the time of a deployment, which is cut off at the deadline.
func (d *Description) total(seconds float64) string {
	if seconds >= d.Deadline.Seconds() {
		return "late"
	}
	return span(seconds)
}

func span(seconds float64) string {
	if seconds < 2*time.Minute.Seconds() {
		return number(math.Round(seconds*10)/10) + " s"
	}
	return number(math.Round(seconds/6)/10) + " min"
}

// share rounds down, so that a miss never looks like the target.
func share(x float64) string { return number(math.Floor(x*10_000+1e-6)/100) + "%" }

func number(x float64) string { return humanize.Commaf(x) }

func count(n int, noun string) string {
	return humanize.Comma(int64(n)) + " " + english.PluralWord(n, noun, "")
}

// size rounds a need up to two digits, so that it suffices.
func size(bytes float64) string {
	step := math.Pow(10, math.Floor(math.Log10(bytes))-1)
	return humanize.SI(math.Ceil(bytes/step)*step, "B")
}
