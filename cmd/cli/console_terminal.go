package cli

import (
	"io"
	"os"

	"golang.org/x/term"
)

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
