package cmdline

import (
	"context"
	"io"

	"github.com/spf13/cobra"
)

// Stdin returns standard input such that Ctrl-C ends a wait for it.
func Stdin(cmd *cobra.Command) io.Reader { return Interruptible(cmd.Context(), cmd.InOrStdin()) }

// Interruptible wraps in so that a blocked read returns when ctx ends.
func Interruptible(ctx context.Context, in io.Reader) io.Reader { return interruptible{ctx, in} }

type interruptible struct {
	ctx context.Context
	in  io.Reader
}

func (r interruptible) Read(p []byte) (int, error) {
	var n int
	buf, done := make([]byte, len(p)), make(chan error, 1)
	go func() { // ends with the read, or with the process
		var err error
		n, err = r.in.Read(buf)
		done <- err
	}()
	select {
	case err := <-done:
		return copy(p, buf[:n]), err
	case <-r.ctx.Done():
		return 0, context.Cause(r.ctx)
	}
}
