package applog

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func excerptOf(output string) Excerpt {
	var tail Tail
	for part := range slices.Chunk([]byte(output), 100) {
		fmt.Fprintf(&tail, "%s", part)
	}
	return tail.Excerpt()
}

// wantCutsMarked fails unless lines that are neighbours in an excerpt are neighbours in the output.
func wantCutsMarked(t *testing.T, output, excerpt string) {
	t.Helper()
	var printed []string
	for line := range strings.Lines(output) {
		if line = strings.TrimSpace(line); line != "" {
			printed = append(printed, line)
		}
	}
	after, before, _ := strings.Cut(excerpt, beforeMark+"\n")
	pieces := strings.Split(before+"\n"+after, starling.CutMark)
	rest := "\n" + strings.Join(printed, "\n") + "\n"
	for i, piece := range pieces {
		text := "\n"
		for line := range strings.Lines(piece) {
			if line = strings.TrimSpace(line); line != "" {
				text += line + "\n"
			}
		}
		at := strings.Index(rest, text)
		if at < 0 || i == 0 && at > 0 || i == len(pieces)-1 && !strings.HasSuffix(rest, text) {
			t.Fatalf("a cut without a mark at %q in:\n%s", text, excerpt)
		}
		rest = rest[at+len(text)-1:]
	}
}

// The files are the output of real crashes, most of them of the programs in web/test/crashes.
func TestTheErrorOfACrashComesFirst(t *testing.T) {
	for file, want := range map[string][]string{ // the first line, and parts of others
		"node-pg":       {`error: password authentication failed for user "shop"`, "code: '28P01'"},
		"node-refused":  {"Error: connect ECONNREFUSED 127.0.0.1:47361", "connecting to the database"},
		"node-module":   {"Error: Cannot find module 'left-out'", "Require stack:"},
		"node-minified": {"[cause]: RangeError: no such page", "TypeError: the ledger is locked", "var a=1;"},
		"python":        {"KeyError: 'currency'", "RuntimeError: the settings are incomplete", `line 3, in read`},
		"java":          {"Caused by: java.sql.SQLException: the ledger is locked", "Chained.java:4", "cannot fill the pool", "cannot start the shop"},
		"java-bare":     {`Exception in thread "main" java.lang.IllegalStateException`, "N.java:1"},
		"ruby":          {"chained.rb:2:in `fetch': key not found: :currency (KeyError)", "the settings are incomplete (ArgumentError)"},
		"go":            {"panic: assignment to entry in nil map", "main.go:15"},
	} {
		t.Run(file, func(t *testing.T) {
			crash, err := os.ReadFile("testdata/crashes/" + file + ".txt")
			if err != nil {
				t.Fatal(err)
			}
			noise := strings.Repeat(requestLog, 200)
			for _, output := range []string{string(crash), noise + string(crash) + noise, strings.Repeat(string(crash), 3)} {
				x := excerptOf(output)
				first, _, _ := strings.Cut(x.Text, "\n")
				lacks := func(part string) bool { return !strings.Contains(x.Text, part) }
				if first != want[0] || !x.ErrorFirst || slices.ContainsFunc(want, lacks) || !lacks("undefined") || strings.Count(x.Text, first) > 1 || len(x.Text) > maxTailBytes {
					t.Fatalf("want %q in:\n%s", want, x.Text)
				}
				if file != "node-minified" { // its long line has a mark of its own
					wantCutsMarked(t, output, x.Text)
				}
			}
		})
	}
}

func TestAnErrorOfTwelveLinesIsWhole(t *testing.T) {
	message := "Error: these settings are wrong:"
	for i := range 11 {
		message += fmt.Sprintf("\n- setting %d", i)
	}
	if got := excerptOf(message + "\n    at check (/app/a.js:1:1)\n\nNode.js v26.15.1\n").Text; !strings.HasPrefix(got, message) || strings.Contains(got, starling.CutMark) {
		t.Errorf("%s", got)
	}
}

func TestALongLineKeepsBothEnds(t *testing.T) {
	line := "Error: begin " + strings.Repeat("ü", 100_000) + " end"
	var whole Tail
	fmt.Fprint(&whole, line)
	for _, got := range []string{excerptOf(line).Text, whole.Excerpt().Text} {
		if !strings.HasPrefix(got, "Error: begin") || !strings.HasSuffix(got, " end") || !strings.Contains(got, "…") || len(got) > maxErrorLineBytes {
			t.Errorf("%s", got)
		}
	}
}

func TestTheLatestFailureLeads(t *testing.T) {
	const chain = "KeyError: 'a'\nRuntimeError: wrapped\n"
	for want, seconds := range map[string][]string{
		"TypeError: crash": {"Error: slow 1\n", "Error: slow 2\n", "Error: slow 3\n", "Error: slow 4\nTypeError: crash\n"},
		"KeyError: 'a'":    {chain, "", "", chain, "", "", chain},
		"Error: a":         {"Error: a\n", "", "", "Error: b\n", "", "", "Error: a\n"},
		"Error: first":     {"Error: first\nError: b\nError: c\nError: d\nError: e\nError: f\nError: g\n"},
		"Error: last":      {"Error: a\nError: b\nError: c\nError: d\nError: e\n", "", "", "Error: last\nError: f\nError: g\nError: h\nError: i\n"},
	} {
		var e errorLines
		now := time.Now()
		for _, output := range seconds {
			now = now.Add(time.Second)
			e.write([]byte(output), now)
		}
		if got := e.excerpt(now).Text; !strings.HasPrefix(got, want+"\n") {
			t.Errorf("want %q first in:\n%s", want, got)
		}
	}
}

func TestWrappingKeepsTheFields(t *testing.T) {
	var tail Tail
	fmt.Fprint(&tail, "Error: no")
	err := errors.Join(fmt.Errorf("process web: %w\nlikely cause: none", WithOutput(errBroken, &tail)), errors.New("and more"))
	want := starling.Failure{Summary: "process web: broken", Output: "Error: no", ErrorFirst: true, Advice: "\nlikely cause: none\nand more"}
	if got := FailureOf(err); got != want || got.String() != err.Error() {
		t.Errorf("%+v", got)
	}
}
