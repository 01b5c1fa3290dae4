package inspectcmd

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// sizePoll is how often the terminal's size is read. Windows has no signal for a change.
const sizePoll = 200 * time.Millisecond

// lendTerminal puts this terminal into raw mode until restore is called. input yields the typed keys and the changes of
// size, as JSON lines of starling.TerminalInput.
func lendTerminal(cmd *cobra.Command) (_ *starling.Terminal, input io.Reader, restore func(), _ error) {
	keyboard := console.TerminalOf(cmd.InOrStdin())
	if keyboard == nil {
		return nil, nil, nil, exit.BadInput(errors.New("--tty needs a terminal on standard input; to pass a pipe or a file, use --stdin"))
	}
	screen, ok := cmd.OutOrStdout().(*os.File)
	if !ok || !console.IsTerminal(screen) || !console.EnableEscapes(screen) {
		screen = keyboard
	}
	before, err := term.MakeRaw(int(keyboard.Fd()))
	if err != nil {
		return nil, nil, nil, err
	}
	ctx, cancel := context.WithCancel(cmd.Context())
	r, w := io.Pipe()
	lines, size := &terminalLines{to: json.NewEncoder(w)}, sizeOf(screen)
	go func() {
		_, err := io.CopyBuffer(lines, struct{ io.Reader }{keyboard}, make([]byte, starling.MaxTerminalInputBytes/2))
		w.CloseWithError(err)
	}()
	go lines.followSize(ctx, screen, size)
	return &starling.Terminal{Type: os.Getenv("TERM"), Size: size}, r, func() {
		cancel()
		_ = errors.Join(r.Close(), term.Restore(int(keyboard.Fd()), before)) // a terminal that is gone needs nothing
	}, nil
}

func sizeOf(screen *os.File) starling.TerminalSize {
	columns, rows, _ := term.GetSize(int(screen.Fd())) // programs take zero for unknown
	return starling.TerminalSize{Rows: uint16(rows), Columns: uint16(columns)}
}

// terminalLines sends keystrokes and size changes as JSON lines of starling.TerminalInput.
type terminalLines struct {
	mu sync.Mutex
	to *json.Encoder
}

func (l *terminalLines) send(input starling.TerminalInput) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.to.Encode(input)
}

func (l *terminalLines) Write(keys []byte) (int, error) {
	return len(keys), l.send(starling.TerminalInput{Keys: keys})
}

func (l *terminalLines) followSize(ctx context.Context, screen *os.File, size starling.TerminalSize) {
	for poll := time.Tick(sizePoll); ; {
		select {
		case <-ctx.Done():
			return
		case <-poll:
		}
		if now := sizeOf(screen); now != size {
			if size = now; l.send(starling.TerminalInput{Size: &now}) != nil {
				return
			}
		}
	}
}
