// Package fileio reads and writes the files that a command line names, where - stands for standard input or output.
package fileio

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/starlingdeploy/starling/internal/config/input"
)

// Stdio is the name of a file that stands for standard input or output.
const Stdio = "-"

// Name returns a file's name for use in messages.
func Name(name string) string {
	if name == Stdio {
		return "<stdin>"
	}
	return name
}

// Open opens a file that the command line names.
func Open(stdin io.Reader, name string) (io.ReadCloser, error) {
	if name == Stdio {
		return io.NopCloser(stdin), nil
	}
	return os.Open(name)
}

// Read returns the text of a file that the command line names.
func Read(stdin io.Reader, name string) ([]byte, error) {
	f, err := Open(stdin, name)
	if err != nil {
		return nil, err
	}
	defer f.Close() // only read
	return input.Read(Name(name), f)
}

// Write writes to the named file with mode 0600, or to stdout if name is "-".
func Write(stdout io.Writer, name string, write func(io.Writer) error) error {
	if name == Stdio {
		return write(stdout)
	}
	return Replace(name, 0o600, write)
}

// Replace replaces a file atomically. Package renameio does not build for Windows.
func Replace(name string, mode fs.FileMode, write func(io.Writer) error) error {
	f, err := os.CreateTemp(filepath.Dir(name), "."+filepath.Base(name))
	if err != nil {
		return err
	}
	if err = errors.Join(write(f), f.Chmod(mode), f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}

// CopyFrom returns a function that copies r to a writer.
func CopyFrom(r io.Reader) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := io.Copy(w, r)
		return err
	}
}
