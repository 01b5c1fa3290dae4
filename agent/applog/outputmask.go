package applog

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/telemetry/logtext"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// scrubBlockBytes is how much of a log file is searched at a time.
const scrubBlockBytes = 1 << 20

// maskWriter replaces secrets in a stream. It holds back an ending that may be the start of a
// secret, so a value is masked however it is split over writes and however slowly they come.
type maskWriter struct {
	to      io.Writer
	secrets Masker
	pending []byte // shorter than the longest secret, or than maxColouredLineBytes
}

// NewMaskWriter masks each line of secrets.
func NewMaskWriter(to io.Writer, secrets []byte) *maskWriter {
	return &maskWriter{to: to, secrets: Masker{Lines: starling.SecretLines(secrets), Mask: starling.MaskSecrets(secrets)}}
}

// Write implements io.Writer.
func (w *maskWriter) Write(b []byte) (int, error) {
	if len(w.secrets.Lines) == 0 {
		return w.to.Write(b)
	}
	w.pending = append(w.pending, b...)
	return len(b), w.emit(w.ready())
}

const maxColouredLineBytes = 16 << 10

var unfinishedColourRE = regexp.MustCompile(`\x1b(?:\(|\[[0-9;:]*)?$`)

// ready returns how much of pending can be masked now. A line with colours waits while its text ends with the start of a secret.
func (w *maskWriter) ready() int {
	start := bytes.LastIndexByte(w.pending, '\n') + 1
	if line := w.pending[start:]; len(line) < maxColouredLineBytes && bytes.IndexByte(line, '\x1b') >= 0 {
		plain := logtext.WithoutColours(string(unfinishedColourRE.ReplaceAll(line, nil)))
		if w.secrets.partial([]byte(plain)) < len(plain) {
			return start
		}
	}
	return w.secrets.Whole(w.pending)
}

// Close writes what was held back.
func (w *maskWriter) Close() error { return w.emit(len(w.pending)) }

func (w *maskWriter) emit(n int) error {
	_, err := w.to.Write(w.secrets.Hide(w.pending[:n]))
	w.pending = append(w.pending[:0], w.pending[n:]...)
	return err
}

// ScrubFile overwrites secrets, given longest first, with asterisks. It works in place and keeps
// the length, so concurrent appends and the offsets of readers stay valid.
func ScrubFile(path string, secrets []string) (err error) {
	f, err := os.OpenFile(path, os.O_RDWR|unix.O_NOFOLLOW, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	matcher := Masker{Lines: secrets}
	buf := make([]byte, scrubBlockBytes+len(secrets[0]))
	for offset := int64(0); ; {
		n, err := f.ReadAt(buf, offset)
		last := errors.Is(err, io.EOF)
		if err != nil && !last {
			return fmt.Errorf("scrub log: %w", err)
		}
		if !last {
			n = matcher.Whole(buf)
		}
		if overwriteSecrets(buf[:n], secrets) {
			if _, err := f.WriteAt(buf[:n], offset); err != nil {
				return fmt.Errorf("scrub log: %w", err)
			}
		}
		if last {
			return nil
		}
		offset += int64(n)
	}
}

func overwriteSecrets(b []byte, secrets []string) (found bool) {
	for _, s := range secrets {
		if secret := []byte(s); bytes.Contains(b, secret) {
			copy(b, bytes.ReplaceAll(b, secret, bytes.Repeat([]byte("*"), len(s))))
			found = true
		}
	}
	return found
}
