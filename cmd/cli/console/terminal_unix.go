//go:build unix

package console

import (
	"os"

	"golang.org/x/sys/unix"
)

// hideTyping turns a terminal's echo off until show is called.
func hideTyping(tty *os.File) (show func() error, err error) {
	fd := int(tty.Fd())
	was, err := unix.IoctlGetTermios(fd, getTermios)
	if err != nil {
		return nil, err
	}
	unseen := *was
	unseen.Lflag &^= unix.ECHO
	return func() error { return unix.IoctlSetTermios(fd, setTermios, was) }, unix.IoctlSetTermios(fd, setTermios, &unseen)
}

// EnableEscapes reports whether a terminal accepts escape sequences, which is always so on Unix.
func EnableEscapes(*os.File) bool { return true }
