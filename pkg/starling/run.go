package starling

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
)

// Limits of one-off commands; see RunRequest.
const (
	MaxRunBytes   = 64 << 10 // of a command with its arguments
	MaxRunArgs    = 1024
	MaxRunTimeout = 24 * time.Hour
	maxRunProgram = 100 // bytes of the program's name in events
	maxRunRequest = 6*MaxRunBytes + 4<<10
)

// RunRequest asks for a one-off command on a machine that runs an app. The command gets the user, working directory,
// variables, secrets and limits of the app's release.
type RunRequest struct {
	Command []string `json:"command"`           // passed literally, without variable expansion
	Region  string   `json:"region,omitempty"`  // on a machine of this region
	Machine string   `json:"machine,omitempty"` // empty: any machine on which the app is healthy
	Process string   `json:"process,omitempty"` // the process whose settings to use; empty: those of hooks
	Timeout Duration `json:"timeout,omitempty"` // the command is terminated after this time; 0: MaxRunTimeout

	Terminal *Terminal `json:"terminal,omitempty"` // nil: the command has pipes

	// AuthorizedFor is set by the server that checked the permissions. Clients do not send it.
	AuthorizedFor *AppIdentity `json:"-"`
}

// Check validates the request.
func (r *RunRequest) Check() error {
	if len(r.Command) == 0 || r.Command[0] == "" {
		return WithHint("command", "specify a program and its arguments, e.g. starling run APP -- ls -l", "is missing")
	}
	size := 0
	for _, arg := range r.Command {
		size += len(arg)
		if strings.ContainsRune(arg, 0) {
			return Invalidf("command", "must not contain a NUL byte")
		}
	}
	if size > MaxRunBytes || len(r.Command) > MaxRunArgs {
		return Invalidf("command", "%d arguments totalling %d bytes exceed the limit of %d arguments and %d bytes; pass long input on standard input", len(r.Command), size, MaxRunArgs, MaxRunBytes)
	}
	for field, name := range map[string]string{"region": r.Region, "machine": r.Machine} {
		if name == "" {
			continue
		}
		if err := CheckName(field, name); err != nil {
			return err
		}
	}
	if err := checkPart(r.Process); err != nil {
		return err
	}
	if r.Timeout < 0 || r.Timeout.D() > MaxRunTimeout {
		return Invalidf("timeout", "%s is not between 0 and %s", r.Timeout, MaxRunTimeout)
	}
	return r.Terminal.check()
}

// ReadRunRequest reads a request from the first line of a stream, in JSON. What follows is the command's standard input.
func ReadRunRequest(r io.Reader) (*RunRequest, io.Reader, error) {
	in := bufio.NewReaderSize(r, maxRunRequest)
	line, err := in.ReadSlice('\n')
	switch {
	case errors.Is(err, bufio.ErrBufferFull):
		return nil, nil, Invalidf("command", "is longer than %d bytes, or is not on a line of its own", MaxRunBytes)
	case err != nil && !errors.Is(err, io.EOF):
		return nil, nil, fmt.Errorf("read run request: %w: %w", ErrUnavailable, err)
	}
	ask := &RunRequest{}
	if err := json.Unmarshal(line, ask); err != nil {
		return nil, nil, WithHint("body", `begin it with a line like {"command": ["ls", "-l"]}`, "the first line is not a valid request: %v", err)
	}
	return ask, in, ask.Check()
}

// Program returns the program's name without its arguments, which may be confidential.
func (r *RunRequest) Program() string {
	return Clip(strings.ToValidUTF8(r.Command[0], "?"), maxRunProgram)
}

// RunEvent is one message in the stream of a running command. At most one field is set; an empty event is a keep-alive.
type RunEvent struct {
	Began  *RunBegan `json:"began,omitempty"` // the first
	Stdout []byte    `json:"stdout,omitempty"`
	Stderr []byte    `json:"stderr,omitempty"`
	Ended  *RunEnded `json:"ended,omitempty"` // the last
}

// RunBegan says where a command runs.
type RunBegan struct {
	Region     string `json:"region"`
	Machine    string `json:"machine"`
	Deployment string `json:"deployment"` // the deployment of the release that the command uses
	Terminal   bool   `json:"terminal,omitempty"`
}

// RunEnded says how a command has ended.
type RunEnded struct {
	Status int    `json:"status"`           // exit status as in shells: 128+N after signal N, 127 if the program is not found, 126 if it cannot be run
	Reason string `json:"reason,omitempty"` // set if the command did not exit by itself
	Masked bool   `json:"masked,omitempty"` // a secret in the standard output was replaced with ***
}
