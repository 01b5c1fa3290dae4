package console

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestTypedSecretsAreNotShown(t *testing.T) {
	person, program := testenv.Terminal(t)
	if TerminalOf(strings.NewReader("x")) != nil || TerminalOf(program) != program {
		t.Fatal("terminals are not told from others")
	}
	if _, err := person.WriteString("correct horse\n"); err != nil { // shown, as nobody has asked yet
		t.Fatal(err)
	}
	var asked bytes.Buffer
	line, err := ReadWithoutEcho(t.Context(), program, &asked, "Value: ")
	if err != nil || string(line) != "correct horse\n" || asked.String() != "Value: \n" {
		t.Errorf("%q, %v, asked %q", line, err, asked.String())
	}

	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	echo := func() bool {
		now, err := unix.IoctlGetTermios(int(program.Fd()), unix.TCGETS)
		return err == nil && now.Lflag&unix.ECHO != 0
	}
	shown := make(chan bool, 1)
	if _, err := ReadWithoutEcho(ctx, program, writerFunc(func() { shown <- echo() }), "Value: "); !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
	if <-shown || !echo() {
		t.Error("what is typed is shown, or is not afterwards")
	}
}

// writerFunc is told when the question is asked, once.
type writerFunc func()

func (f writerFunc) Write(p []byte) (int, error) {
	if len(p) > 1 {
		f()
	}
	return len(p), nil
}

func TestAskFirst(t *testing.T) {
	for answer, yes := range map[string]bool{"yes\n": true, "Y": true, "no\n": false, "\n": false, "": false} {
		cmd := &cobra.Command{}
		cmd.SetIn(strings.NewReader(answer))
		cmd.SetErr(io.Discard)
		cmd.SetContext(t.Context())
		if err := AskConfirmation(cmd, "Sure?"); (err == nil) != yes {
			t.Errorf("%q: %v", answer, err)
		}
	}
}
