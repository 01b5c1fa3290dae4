package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxTypedBytes is a terminal's line length limit. The terminal silently drops further input.
const maxTypedBytes = 4094

// terminalOf returns in as a file if it is a terminal, or else nil.
func terminalOf(in io.Reader) *os.File {
	if f, ok := in.(*os.File); ok && isTerminal(f) {
		return f
	}
	return nil
}

// isTerminal reports whether f is a terminal, which /dev/null and other devices are not.
func isTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

func writesToTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && isTerminal(f)
}

// canDraw reports whether f is a terminal that obeys escape sequences.
func canDraw(f *os.File) bool {
	return isTerminal(f) && os.Getenv("TERM") != "dumb" && enableEscapes(f)
}

// readWithoutEcho prompts for a line at a terminal, with echo turned off.
func readWithoutEcho(ctx context.Context, tty *os.File, ask io.Writer, question string) (line []byte, err error) {
	show, err := hideTyping(tty)
	if err != nil {
		return nil, fmt.Errorf("terminal: %w", err)
	}
	defer func() {
		_, askErr := fmt.Fprintln(ask)
		err = errors.Join(err, show(), askErr)
	}()
	if _, err := fmt.Fprint(ask, question); err != nil {
		return nil, err
	}
	line, err = bufio.NewReader(cmdline.Interruptible(ctx, tty)).ReadBytes('\n')
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, err
	case len(line) > maxTypedBytes:
		return nil, starling.WithHint("value", "use --file to read it from a file", "exceeds the terminal's line length limit")
	}
	return line, nil
}

// askYesNo takes any answer but y or yes for no.
func askYesNo(w io.Writer, in io.Reader, question string) (bool, error) {
	if err := write(w, question+" [y/N] "); err != nil {
		return false, err
	}
	line, err := bufio.NewReader(io.LimitReader(in, 80)).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return false, fmt.Errorf("read the answer: %w", err)
	}
	line = strings.ToLower(strings.TrimSpace(line))
	return line == "y" || line == "yes", nil
}
