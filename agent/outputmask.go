package agent

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling"
)

// scrubBlockBytes is how much of a log file is searched at a time.
const scrubBlockBytes = 1 << 20

// maskWriter replaces secrets in a stream. It holds back an ending that may be the start of a
// secret, so a value is masked however it is split over writes and however slowly they come.
type maskWriter struct {
	to      io.Writer
	secrets veil
	pending []byte // shorter than the longest secret
}

// newMaskWriter masks each line of secrets.
func newMaskWriter(to io.Writer, secrets []byte) *maskWriter {
	return &maskWriter{to: to, secrets: veil{lines: starling.SecretLines(secrets), mask: starling.MaskSecrets(secrets)}}
}

// Write implements io.Writer.
func (w *maskWriter) Write(b []byte) (int, error) {
	if len(w.secrets.lines) == 0 {
		return w.to.Write(b)
	}
	w.pending = append(w.pending, b...)
	return len(b), w.emit(w.secrets.whole(w.pending))
}

// Close writes what was held back.
func (w *maskWriter) Close() error { return w.emit(len(w.pending)) }

func (w *maskWriter) emit(n int) error {
	_, err := w.to.Write(w.secrets.hide(w.pending[:n]))
	w.pending = append(w.pending[:0], w.pending[n:]...)
	return err
}

// maskedLines returns the lines of all values in the vault, separated by newlines.
func (v *vault) maskedLines() []byte {
	all := &veil{dir: v.dir}
	all.look()
	return []byte(strings.Join(all.lines, "\n"))
}

// scrubOutput overwrites the vault's values in the app's log files. Agents of earlier releases wrote
// them unmasked, and their keepers go on doing so after an upgrade until the app restarts.
func (v *vault) scrubOutput() {
	secrets := starling.SecretLines(v.maskedLines())
	if len(secrets) == 0 || v.output == nil {
		return
	}
	err := scrubFile(v.output.path, secrets)
	for i := range starling.MaxLogFiles { // in the direction of rotation, so that none is missed
		err = errors.Join(err, scrubFile(v.output.name(i+1), secrets))
	}
	if err != nil {
		v.log.Error("cannot remove secrets from the app's log files", "error", err)
	}
}

// scrubFile overwrites secrets, given longest first, with asterisks. It works in place and keeps
// the length, so concurrent appends and the offsets of readers stay valid.
func scrubFile(path string, secrets []string) (err error) {
	f, err := os.OpenFile(path, os.O_RDWR|unix.O_NOFOLLOW, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	matcher := veil{lines: secrets}
	buf := make([]byte, scrubBlockBytes+len(secrets[0]))
	for offset := int64(0); ; {
		n, err := f.ReadAt(buf, offset)
		last := errors.Is(err, io.EOF)
		if err != nil && !last {
			return fmt.Errorf("scrub log: %w", err)
		}
		if !last {
			n = matcher.whole(buf)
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
