//go:build linux

package cli

import (
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

var update = flag.Bool("update", false, "rewrite the files in testdata/transcripts")

// A transcript is one command's output on a terminal, and on each of two pipes. Colours appear as {31}text{0}.
func TestTranscripts(t *testing.T) {
	t.Setenv("TERM", "xterm")
	t.Setenv("NO_COLOR", "")
	dir, err := filepath.Abs("testdata/transcripts")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir()) // outside any repository
	all := screens()
	for name, s := range all {
		t.Run(name, func(t *testing.T) {
			var out, errs strings.Builder
			code := s.run(t, &out, &errs)
			text := fmt.Sprintf("$ starling %s\n== terminal\n%s== standard output\n%s== standard error\n%s== exit %d\n",
				s.command, s.onTerminal(t, code), &out, &errs, code)
			compareTranscript(t, filepath.Join(dir, name+".txt"), text)
		})
	}
	t.Run("deploy-frames", func(t *testing.T) {
		var b strings.Builder
		for _, p := range progressOfEachPhase() {
			b.WriteString(strings.Join(view.Frame(p, p.At, 79), "\n") + "\n\n")
		}
		compareTranscript(t, filepath.Join(dir, "deploy-frames.txt"), b.String())
	})
	if files, err := os.ReadDir(dir); err != nil || len(files) > len(all)+1 {
		t.Errorf("%d transcripts for %d screens: %v", len(files), len(all)+1, err)
	}
}

func compareTranscript(t *testing.T, file, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || got != string(want) {
		t.Errorf("%v: got\n%s\nwant\n%s", err, got, want)
	}
}

// run executes the command against a new server, and returns its exit code.
func (s *commandScreen) run(t *testing.T, out, errs io.Writer) int {
	env := map[string]string{"STARLING_ADDR": s.serve(t), "STARLING_TOKEN": "test"}
	return Run(t.Context(), strings.Fields(s.command), func(name string) string { return env[name] }, Stdio{strings.NewReader(""), out, errs})
}

// onTerminal returns what remains on a terminal of 100 columns and 24 rows.
func (s *commandScreen) onTerminal(t *testing.T, wantCode int) string {
	person, program := testenv.Terminal(t)
	if err := unix.IoctlSetWinsize(int(program.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 100}); err != nil {
		t.Fatal(err)
	}
	var written []byte
	var reading sync.WaitGroup
	reading.Go(func() { written, _ = io.ReadAll(person) }) // a terminal ends with EIO
	if code := s.run(t, program, program); code != wantCode {
		t.Errorf("exit %d on a terminal, but %d in a pipe", code, wantCode)
	}
	if err := program.Close(); err != nil {
		t.Fatal(err)
	}
	reading.Wait()
	return colourRE.ReplaceAllString(withoutErased(strings.ReplaceAll(string(written), "\r\n", "\n")), "{$1}")
}

var (
	colourRE = regexp.MustCompile(`\x1b\[(\d+)m`)
	eraseRE  = regexp.MustCompile(`\x1b\[(\d+)A\x1b\[J`) // moves the cursor up, and erases what is below it
)

// withoutErased removes the progress bars that a terminal no longer shows.
func withoutErased(text string) string {
	for {
		m := eraseRE.FindStringSubmatchIndex(text)
		if m == nil {
			return text
		}
		n, _ := strconv.Atoi(text[m[2]:m[3]]) // only digits
		lines := strings.SplitAfter(text[:m[0]], "\n")
		text = strings.Join(lines[:max(0, len(lines)-1-n)], "") + text[m[1]:]
	}
}

func progressOfEachPhase() (all []*starling.DeploymentProgress) {
	for _, phase := range []starling.Phase{
		starling.PhaseBuilding, starling.PhaseReplicating, starling.PhaseAwaitingApproval, starling.PhaseRollingOut, starling.PhaseFailed,
	} {
		p := rolloutProgress(20 * time.Second)
		p.Phase, p.Paused, p.Reason = phase, phase == starling.PhaseRollingOut, crashReason
		all = append(all, p)
	}
	return all
}
