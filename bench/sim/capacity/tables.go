package capacity

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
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

// verdict is the answer in a few sentences.
func (a *Answer) verdict(d *Description) string {
	text := fmt.Sprintf("It holds: %s of the deployments end within %s.", share(a.InTime), span(d.Deadline.Seconds()))
	if !a.Holds {
		text = fmt.Sprintf("It does not hold: %s of the deployments end within %s, and the target is %s.", share(a.InTime), span(d.Deadline.Seconds()), share(d.Target))
	}
	if a.BestInTime < d.Target {
		text += fmt.Sprintf("\nWith unlimited resources, %s would. Builds and waves take too long for --deadline, with the waits for an app's previous deployment.", share(a.BestInTime))
	}
	switch g := a.GivesOut; {
	case g != nil && g.What == "cache-disk":
		return fmt.Sprintf("It does not hold: the caches of a region need %s of disk. Raise --caches or --cache-disk.", size(a.CacheDisk))
	case g != nil:
		at := d.Times(g.Load)
		for _, r := range resources {
			if r.flag == g.What {
				text += fmt.Sprintf("\nFirst to give out: %s (--%s), at %g times the load, or %s deployments a day and %s in the busiest hour.",
					r.name, r.flag, g.Load, number(float64(at.Deployments)), number(float64(at.BusiestHour)))
			}
		}
	case len(a.Needs) > 0:
		text += fmt.Sprintf("\nNothing gives out up to %g times the load.", a.MostLoad)
	}
	return text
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
	t := trial.Table{Title: "What is needed", Columns: []string{"", "needed", "assumed", "gives out at load"}}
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
		cacheDisk = size(int64(n.Assumed) * d.CacheDisk)
	}
	t.Rows = append(t.Rows, []string{"disk of a region's caches", size(a.CacheDisk), cacheDisk, "–"}, []string{"disk of a machine", size(a.MachineDisk), "–", "–"})
	t.Note = fmt.Sprintf("Each need is the least that meets the target beside the other assumptions, plus %s. A larger amount may still be faster.", share(d.Headroom))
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

func size(bytes int64) string { return humanize.SIWithDigits(float64(bytes), 1, "B") }
