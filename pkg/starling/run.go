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

// Bounds of commands that run once beside an app.
const (
	MaxRunBytes   = 64 << 10 // of a command with its arguments
	MaxRunArgs    = 1024
	MaxRunTimeout = 24 * time.Hour
	maxRunProgram = 100 // bytes of its name, as events tell it
	maxRunRequest = 6*MaxRunBytes + 4<<10
)

// RunRequest asks for a command to run once on a machine that runs an app: as its user, in the folder and with the variables,
// secrets and limits of its release.
type RunRequest struct {
	Command []string `json:"command"`           // as it is: no variable is replaced in it
	Region  string   `json:"region,omitempty"`  // on a machine of this region
	Machine string   `json:"machine,omitempty"` // on this one; empty: on any where the app is well
	Process string   `json:"process,omitempty"` // with what this process of the app has; empty: with what its hooks have
	Timeout Duration `json:"timeout,omitempty"` // after which it is ended; 0: MaxRunTimeout
}

// Check refuses a request that makes no sense.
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
	return nil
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

// Program returns the name of the program, without its arguments: these may hold what is not for everybody.
func (r *RunRequest) Program() string {
	return Clip(strings.ToValidUTF8(r.Command[0], "?"), maxRunProgram)
}

// RunEvent is a word of a command that runs. One field is set; with none it only says that it goes on.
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
	Deployment string `json:"deployment"` // whose release it runs beside
}

// RunEnded says how a command has ended.
type RunEnded struct {
	Status int    `json:"status"`           // its exit status; as in shells 128 and the signal's number if one has ended it, 127 if there is no such program, 126 if it cannot be run
	Reason string `json:"reason,omitempty"` // why, where it is not the command's own doing
}
