package applog

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
)

const (
	appError   = "the ledger is locked"
	requestLog = "127.0.0.1 - - \"GET /error HTTP/1.1\" 500 -\nGET /up 500 1.2 ms\n{\"method\":\"GET\",\"status\":500}\n"
)

func wantErrorKept(t *testing.T, output string) {
	t.Helper()
	for _, noise := range []string{"", strings.Repeat(requestLog, 200)} {
		var tail Tail
		for part := range slices.Chunk([]byte("starting\n"+noise+output+noise), 7) {
			fmt.Fprintf(&tail, "%s", part)
		}
		reason := FailureOf(WithOutput(errBroken, &tail))
		if !strings.Contains(reason.Clipped(300).String(), appError) || len(reason.Output) > maxTailBytes {
			t.Errorf("the error is lost, or the reason is too long: %s", reason)
		}
	}
}

func TestErrorsOfRuntimesAreKept(t *testing.T) {
	if os.Getenv("TEST_PANIC") != "" {
		panic(appError)
	}
	testenv.Integration(t)
	for name, argv := range map[string][]string{
		"node":   {"node", "-e", "Error.stackTraceLimit = 99; (function f(n) { if (n) f(n-1); throw new TypeError(process.env.TEST_PANIC) })(80)"},
		"python": {"python3", "-c", "import os\ntry: {}['a']\nexcept KeyError: raise OSError(os.environ['TEST_PANIC']) from None"},
		"ruby":   {"ruby", "-e", "def f(n) n > 0 ? f(n-1) : raise(Errno::EPERM, ENV['TEST_PANIC']) end; f(80)"},
		"go":     {os.Args[0], "-test.run=^TestErrorsOfRuntimesAreKept$"},
	} {
		t.Run(name, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
			if cmd.Err != nil {
				t.Skip(cmd.Err)
			}
			cmd.Env = append(os.Environ(), "TEST_PANIC="+appError, "GOTRACEBACK=all")
			out, err := cmd.CombinedOutput()
			if err == nil {
				t.Fatalf("it did not fail: %s", out)
			}
			wantErrorKept(t, string(out))
		})
	}
}

func TestLoggedErrorsAreKept(t *testing.T) {
	for _, output := range []string{
		appError + "\n",
		"level=ERROR msg=" + appError + "\n" + strings.Repeat("closing a worker\n", 99),
		"cannot start: " + appError + "\n" + strings.Repeat("npm error code 1\n", 99),
		"ImportError: " + appError + "\n" + strings.Repeat("[ERROR] Worker failed to boot.\n", 99),
		"Error: " + appError + "\n" + strings.Repeat("Error: not connected\n", 999),
	} {
		wantErrorKept(t, output)
	}
}

func TestOldErrorsAreDropped(t *testing.T) {
	var e errorLines
	now := time.Now()
	e.write([]byte("TypeError: old\n"), now)
	if got := e.excerpt(now.Add(time.Hour)); got.ErrorFirst {
		t.Errorf("after an hour: %+v", got)
	}
	now = now.Add(2 * time.Minute)
	e.write([]byte("write failed\n"), now)
	if got := e.excerpt(now).Text; got != "write failed\n"+beforeMark+"\nTypeError: old" {
		t.Errorf("after a newer error: %q", got)
	}
}

func BenchmarkTail(b *testing.B) {
	var tail Tail
	text := strings.Repeat("2026-01-02T03:04:05Z level=info msg=\"processed an order\" customer=1234 items=3 duration=12ms\n", 100)
	b.SetBytes(int64(len(text)))
	for b.Loop() {
		fmt.Fprint(&tail, text)
	}
}
