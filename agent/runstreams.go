package agent

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// runStreams are the standard streams of a one-off command: three pipes, or one terminal.
type runStreams struct {
	theirs       proc.Stdio
	in, out, err *os.File // the agent's ends; a terminal has no err
}

// openStreams opens pipes if t is nil.
func openStreams(t *starling.Terminal) (s runStreams, err error) {
	if t != nil {
		err = s.openTerminal(t.Size)
	} else {
		var errs [3]error
		s.theirs.In, s.in, errs[0] = os.Pipe()
		s.out, s.theirs.Out, errs[1] = os.Pipe()
		s.err, s.theirs.Err, errs[2] = os.Pipe()
		err = errors.Join(errs[:]...)
	}
	if err != nil {
		closeFiles(s.theirs.In, s.theirs.Out, s.theirs.Err, s.in, s.out, s.err)
	}
	return s, err
}

// openTerminal keeps the agent's end non-blocking, because masking output needs read deadlines.
func (s *runStreams) openTerminal(size starling.TerminalSize) (err error) {
	if s.in, err = os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		return fmt.Errorf("open a terminal: %w", err)
	}
	s.out = s.in
	return errors.Join(s.resize(size), s.control(func(fd int) error {
		number, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
		if err = errors.Join(err, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0)); err != nil {
			return err
		}
		end, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
		s.theirs = proc.Stdio{In: end, Out: end, Err: end, Terminal: true}
		return err
	}))
}

func (s *runStreams) resize(size starling.TerminalSize) error {
	return s.control(func(fd int) error {
		return unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: size.Rows, Col: size.Columns})
	})
}

func (s *runStreams) control(do func(fd int) error) error {
	conn, err := s.in.SyscallConn()
	if err != nil {
		return err
	}
	closed := conn.Control(func(fd uintptr) { err = do(int(fd)) })
	return errors.Join(closed, err)
}

// feed passes a client's input on until it ends.
func (s *runStreams) feed(from io.Reader) error {
	if !s.theirs.Terminal {
		defer closeFiles(s.in)
		_, err := io.Copy(s.in, from)
		return err
	}
	lines := bufio.NewScanner(from)
	lines.Buffer(nil, starling.MaxTerminalInputBytes)
	for lines.Scan() {
		var input starling.TerminalInput
		err := json.Unmarshal(lines.Bytes(), &input)
		if err == nil && input.Size != nil {
			err = s.resize(*input.Size)
		}
		if err == nil {
			_, err = s.in.Write(input.Keys)
		}
		if err != nil {
			return err
		}
	}
	return lines.Err()
}

func closeFiles(files ...*os.File) {
	for _, f := range files {
		_ = f.Close() // some are nil, or closed already
	}
}
