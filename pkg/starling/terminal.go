package starling

import "github.com/starlingdeploy/starling/internal/base/lazyregexp"

// Terminal asks for a pseudo-terminal for a one-off command. Its standard input is then a sequence of TerminalInput, in JSON.
type Terminal struct {
	Type string       `json:"type,omitempty"` // the value of TERM
	Size TerminalSize `json:"size"`
}

// TerminalSize is in characters.
type TerminalSize struct {
	Rows    uint16 `json:"rows"`
	Columns uint16 `json:"columns"`
}

// TerminalInput is one line of a terminal's input. It has at most MaxTerminalInputBytes.
type TerminalInput struct {
	Keys []byte        `json:"keys,omitempty"`
	Size *TerminalSize `json:"size,omitempty"`
}

// MaxTerminalInputBytes bounds the JSON form of a TerminalInput.
const MaxTerminalInputBytes = 64 << 10

var terminalTypeRE = lazyregexp.New(`^[A-Za-z0-9._+-]{0,64}$`)

func (t *Terminal) check() error {
	if t != nil && !terminalTypeRE().MatchString(t.Type) {
		return Invalidf("terminal.type", "%.80q is not a value of TERM, such as xterm-256color", t.Type)
	}
	return nil
}
