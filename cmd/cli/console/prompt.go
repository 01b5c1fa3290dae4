package console

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxTypedBytes is a terminal's line length limit. The terminal silently drops further input.
const maxTypedBytes = 4094

// ReadWithoutEcho prompts for a line at a terminal, with echo turned off.
func ReadWithoutEcho(ctx context.Context, tty *os.File, ask io.Writer, question string) (line []byte, err error) {
	show, err := hideTyping(tty)
	if err != nil {
		return nil, fmt.Errorf("terminal: %w", err)
	}
	defer func() {
		_, askErr := fmt.Fprintln(ask)
		err = errors.Join(err, show(), askErr)
	}()
	if _, err := fmt.Fprint(ask, question); err != nil {
		return nil, err
	}
	line, err = bufio.NewReader(cmdline.Interruptible(ctx, tty)).ReadBytes('\n')
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, err
	case len(line) > maxTypedBytes:
		return nil, starling.WithHint("value", "use --file to read it from a file", "exceeds the terminal's line length limit")
	}
	return line, nil
}

// AskYesNo takes any answer but y or yes for no.
func AskYesNo(w io.Writer, in io.Reader, question string) (bool, error) {
	if err := Write(w, question+" [y/N] "); err != nil {
		return false, err
	}
	line, err := bufio.NewReader(io.LimitReader(in, 80)).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return false, fmt.Errorf("read the answer: %w", err)
	}
	line = strings.ToLower(strings.TrimSpace(line))
	return line == "y" || line == "yes", nil
}

// AskConfirmation asks for confirmation at the terminal, and returns an error unless the answer is yes. Scripts pass --yes.
func AskConfirmation(cmd *cobra.Command, question string) error {
	refused := exit.With(exit.Failed, "nothing was changed: answer yes, or pass --yes")
	if _, err := fmt.Fprintf(cmd.ErrOrStderr(), "%s [yes/no]\n", question); err != nil {
		return err
	}
	if f, ok := cmd.InOrStdin().(*os.File); ok && !IsTerminal(f) {
		return refused
	}
	line, err := bufio.NewReader(cmdline.Stdin(cmd)).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if word := strings.ToLower(strings.TrimSpace(line)); word != "yes" && word != "y" {
		return refused
	}
	return nil
}

// ConfirmAtTerminal asks a person before data is deleted. A script is not asked.
func ConfirmAtTerminal(cmd *cobra.Command, yes bool, question string) error {
	if in, ok := cmd.InOrStdin().(*os.File); yes || !ok || !IsTerminal(in) {
		return nil
	}
	return AskConfirmation(cmd, question)
}
