package console

import (
	"io"
	"os"

	"golang.org/x/term"
)

// TerminalOf returns in as a file if it is a terminal, or else nil.
func TerminalOf(in io.Reader) *os.File {
	if f, ok := in.(*os.File); ok && IsTerminal(f) {
		return f
	}
	return nil
}

// IsTerminal reports whether f is a terminal, which /dev/null and other devices are not.
func IsTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

// WritesToTerminal reports whether w is a terminal.
func WritesToTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && IsTerminal(f)
}

// CanDraw reports whether f is a terminal that obeys escape sequences.
func CanDraw(f *os.File) bool {
	return IsTerminal(f) && os.Getenv("TERM") != "dumb" && EnableEscapes(f)
}
