package bench

import (
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"text/template"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
)

var resultsDir = flag.String("figures", "", "a folder that figures/measure.sh has filled; its figures are recorded and written into the pages")

const recordFile = "figures/recorded.json"

// record has the figures that the pages use, by their path in a result, such as "wan.update.build_s".
type record struct {
	Version  string             `json:"version"`
	Computer trial.Computer     `json:"computer"`
	Figures  map[string]float64 `json:"figures"`
}

var blockRE = regexp.MustCompile(`(?s)(<!-- make bench: (\w+) -->\n).*?(<!-- end -->)`)

func TestPagesHaveTheRecordedFigures(t *testing.T) {
	var all record
	if *resultsDir == "" {
		text, err := os.ReadFile(recordFile)
		must(t, err)
		must(t, json.Unmarshal(text, &all))
	} else {
		all = readResults(t, *resultsDir)
	}
	mission := record{Figures: map[string]float64{}}
	mission.add("mission", answerFor(t, "scenarios/mission.hcl"))
	used := record{all.Version, all.Computer, map[string]float64{}}
	blocks, err := template.New("").Funcs(figureFormats).Funcs(template.FuncMap{"v": func(path ...string) float64 {
		name := strings.Join(path, ".")
		if value, ok := mission.Figures[name]; ok {
			return value
		}
		value, ok := all.Figures[name]
		if !ok {
			t.Errorf("%s was not measured", name)
			return math.NaN()
		}
		used.Figures[name] = value
		return value
	}}).ParseFiles("figures/blocks.tmpl")
	must(t, err)
	for _, page := range []string{"../README.md", "../docs/performance.md", "../docs/contributing/benchmarks.md"} {
		old, err := os.ReadFile(page)
		must(t, err)
		text := blockRE.ReplaceAllStringFunc(string(old), func(block string) string {
			var b strings.Builder
			m := blockRE.FindStringSubmatch(block)
			must(t, blocks.ExecuteTemplate(&b, m[2], all))
			return m[1] + strings.TrimSpace(b.String()) + "\n" + m[3]
		})
		if *resultsDir != "" {
			must(t, os.WriteFile(page, []byte(text), 0o644))
		} else if text != string(old) {
			t.Errorf("%s differs from figures/blocks.tmpl with the recorded figures; it should be:\n%s", page, text)
		}
	}
	if *resultsDir != "" {
		text, err := json.MarshalIndent(used, "", " ")
		must(t, err)
		must(t, os.WriteFile(recordFile, append(text, '\n'), 0o644))
	} else if strings.Contains(all.Version, "dirty") {
		t.Errorf("the figures are of %s, which is no commit", all.Version)
	}
}

// answerFor simulates a description. Its figures are not recorded, because they are the same on every computer.
func answerFor(t *testing.T, file string) (result any) {
	t.Helper()
	plan, err := trial.ReadPlan(file, Scenarios(rig.Env{}))
	must(t, err)
	out, err := plan.Runs[0].Measure(t.Context(), nil)
	must(t, err)
	text, err := json.Marshal(out.Result)
	must(t, err)
	must(t, json.Unmarshal(text, &result))
	return result
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// readResults refuses results of different computers or commits.
func readResults(t *testing.T, dir string) record {
	t.Helper()
	names, err := filepath.Glob(dir + "/*.json")
	must(t, err)
	all := record{Figures: map[string]float64{}}
	for i, name := range names {
		f, err := trial.ReadFile(name)
		must(t, err)
		if i > 0 && (f.Version != all.Version || f.Computer != all.Computer) {
			t.Fatalf("%s is of %s on %v, but %s is of %s on %v", name, f.Version, f.Computer, names[0], all.Version, all.Computer)
		}
		all.Version, all.Computer = f.Version, f.Computer
		for n, run := range f.Runs {
			path := strings.TrimSuffix(filepath.Base(name), ".json")
			if len(f.Runs) > 1 {
				path += strconv.Itoa(n + 1)
			}
			var result any
			must(t, json.Unmarshal(run.Repeats[0].Result, &result))
			all.add(path, result)
		}
	}
	return all
}

func (r *record) add(path string, value any) {
	switch value := value.(type) {
	case float64:
		r.Figures[path] = value
	case map[string]any:
		for key, field := range value {
			r.add(path+"."+key, field)
		}
	case []any:
		for i, item := range value {
			r.add(path+"."+strconv.Itoa(i), item)
		}
	}
}

// rounded has two decimals below 1, and one below 100.
func rounded(x float64) string {
	digits := 0
	switch {
	case math.IsNaN(x):
		return "–"
	case x < 1:
		digits = 2
	case x < 100:
		digits = 1
	}
	return strconv.FormatFloat(x, 'f', digits, 64)
}

var figureFormats = template.FuncMap{
	"list": func(items ...string) []string { return items },
	"over": func(a, b float64) float64 { return a / b },
	"sum":  func(a, b float64) float64 { return a + b },
	"less": func(a, b float64) float64 { return a - b },
	"up":   func(x, step float64) float64 { return math.Ceil(x/step) * step },
	"x":    rounded,
	"s":    func(x float64) string { return rounded(x) + " s" },
	"min":  func(x float64) string { return rounded(math.Round(x/6)/10) + " min" },
	"pct":  func(x float64) string { return fmt.Sprintf("%.0f%%", 100*x) },
	"n": func(x float64) string {
		text := fmt.Sprintf("%.0f", x)
		for i := len(text) - 3; i > 0; i -= 3 {
			text = text[:i] + "," + text[i:]
		}
		return text
	},
	"bytes": func(x float64) string {
		if x < 1e6 {
			return fmt.Sprintf("%.0f kB", x/1e3)
		}
		return rounded(x/1e6) + " MB"
	},
	// loss marks a text if a cost exceeds the other's.
	"loss": func(cost, other float64, text string) string {
		if cost > other {
			return "**" + text + "**"
		}
		return text
	},
}
