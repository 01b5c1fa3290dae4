package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// terminal returns both ends of a terminal: what a person sits at, and what a program reads.
func terminal(t *testing.T) (person, program *os.File) {
	t.Helper()
	person, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("NOT TESTED: no terminal can be made here: %v", err)
	}
	t.Cleanup(func() { person.Close() })
	n, err := unix.IoctlGetInt(int(person.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(person.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err == nil {
		program, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { program.Close() })
	return person, program
}

func TestTypedSecretsAreNotShown(t *testing.T) {
	person, program := terminal(t)
	if terminalOf(strings.NewReader("x")) != nil || terminalOf(program) != program {
		t.Fatal("terminals are not told from others")
	}
	if _, err := person.WriteString("correct horse\n"); err != nil { // shown, as nobody has asked yet
		t.Fatal(err)
	}
	var asked bytes.Buffer
	line, err := readUnseen(t.Context(), program, &asked, "Value: ")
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
	if _, err := readUnseen(ctx, program, writerFunc(func() { shown <- echo() }), "Value: "); !errors.Is(err, context.DeadlineExceeded) {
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
