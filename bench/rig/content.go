package rig

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/starlingdeploy/starling/bench/trial"
)

// Content describes the incompressible files of a release. They are of equal size, rounded up. Each release has new bytes
// from the start of the first file until Change is reached. The zero value has no files.
type Content struct {
	Size   int64
	Files  int
	Change trial.Portion
}

const (
	contentPrefix = "data-"
	contentBlock  = 16 << 20 // bytes between two checks for an interruption
)

func (c *Content) fileSize() int64 { return (c.Size + int64(c.Files) - 1) / int64(c.Files) }

// Write makes the next release in dir. It creates missing files, and changes those of the previous release.
func (c *Content) Write(ctx context.Context, dir *os.Root) error {
	if c.Size == 0 {
		return nil
	}
	changed := c.Change.Of(c.Size)
	for i := range c.Files {
		f, err := dir.OpenFile(fmt.Sprintf("%s%06d", contentPrefix, i), os.O_WRONLY|os.O_CREATE, 0o644)
		if err != nil {
			return err
		}
		n := min(changed, c.fileSize())
		changed -= n
		info, err := f.Stat()
		if err == nil && info.Size() < c.fileSize() {
			n = c.fileSize()
		}
		for ; n > 0 && err == nil; n -= contentBlock {
			_, err = io.CopyN(f, rand.Reader, min(n, contentBlock))
			err = errors.Join(err, ctx.Err())
		}
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// Script returns shell commands that write a release into dir, and need openssl. Releases with the same seed share their unchanged bytes.
func (c *Content) Script(dir, seed string) string {
	if c.Size == 0 {
		return "true"
	}
	changed := c.Change.Of(c.Size)
	return fmt.Sprintf("openssl version; { head -c %d /dev/urandom; openssl enc -aes-256-ctr -K %x -iv %032d </dev/zero 2>/dev/null | head -c %d; } | split -d -a 6 -b %d - %s/%s",
		changed, sha256.Sum256([]byte(seed)), 0, c.fileSize()*int64(c.Files)-changed, c.fileSize(), dir, contentPrefix)
}
