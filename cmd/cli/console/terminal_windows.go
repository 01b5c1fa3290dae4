package console

import (
	"os"

	"golang.org/x/sys/windows"
)

// hideTyping turns a console's echo off until show is called.
func hideTyping(tty *os.File) (show func() error, err error) {
	console := windows.Handle(tty.Fd())
	var was uint32
	if err := windows.GetConsoleMode(console, &was); err != nil {
		return nil, err
	}
	return func() error { return windows.SetConsoleMode(console, was) }, windows.SetConsoleMode(console, was&^windows.ENABLE_ECHO_INPUT)
}

// EnableEscapes enables escape sequences on a console, and reports whether that succeeded.
func EnableEscapes(f *os.File) bool {
	console := windows.Handle(f.Fd())
	var mode uint32
	return windows.GetConsoleMode(console, &mode) == nil && windows.SetConsoleMode(console, mode|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING) == nil
}
