package cli

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/starlingdeploy/starling/internal/config/input"
)

// stdio is the name of a file that stands for standard input or output.
const stdio = "-"

// inputName returns a file's name for use in messages.
func inputName(name string) string {
	if name == stdio {
		return "<stdin>"
	}
	return name
}

// openInput opens a file that the command line names.
func openInput(stdin io.Reader, name string) (io.ReadCloser, error) {
	if name == stdio {
		return io.NopCloser(stdin), nil
	}
	return os.Open(name)
}

// readInput returns the text of a file that the command line names.
func readInput(stdin io.Reader, name string) ([]byte, error) {
	f, err := openInput(stdin, name)
	if err != nil {
		return nil, err
	}
	defer f.Close() // only read
	return input.Read(inputName(name), f)
}

// writeOutput writes to the named file with mode 0600, or to stdout if name is "-".
func writeOutput(stdout io.Writer, name string, write func(io.Writer) error) error {
	if name == stdio {
		return write(stdout)
	}
	return replaceFile(name, 0o600, write)
}

// replaceFile replaces a file atomically. Package renameio does not build for Windows.
func replaceFile(name string, mode fs.FileMode, write func(io.Writer) error) error {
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

// copyFrom returns a function that copies r to a writer.
func copyFrom(r io.Reader) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := io.Copy(w, r)
		return err
	}
}
