package proc

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/agent/sockets"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Agents and keepers exchange one line of JSON per message. Later agents talk to the keepers of this version, so fields
// are only ever added.

// Limits of the protocol.
const (
	maxOrderBytes   = 64 << 20 // an environment of the kernel's greatest size and the secrets of several releases, as JSON
	maxMessageBytes = 64 << 10
	messageTimeout  = 5 * time.Second // for one line to be written, or an answer to come
)

// KeptRelease says which goal's release a keeper runs.
type KeptRelease struct {
	Generation starling.Generation `json:"generation"`
	Artifact   starling.Digest     `json:"artifact"`
	Part       string              `json:"part,omitempty"` // of the release; see starling.Part
}

// KeeperOrder is what a keeper reads from its standard input: what it is to run.
type KeeperOrder struct {
	Release KeptRelease     `json:"release"`
	Argv    []string        `json:"argv"`
	Dir     string          `json:"dir"`
	Env     []string        `json:"env"`
	Tree    uint64          `json:"tree"`
	Ports   []uint16        `json:"ports,omitempty"` // see enter.go
	Ours    []uint64        `json:"ours,omitempty"`  // inodes of Starling's own listeners on Ports
	User    string          `json:"user,omitempty"`  // see LookUpUser
	Limits  starling.Limits `json:"limits,omitzero"`

	// Backup, if positive, makes a backup keeper: it starts the program only if its agent goes away, and not before this pause is over.
	Backup time.Duration `json:"backup,omitempty"`

	// Worker is set if the program has no port; see Restarts.Finished.
	Worker bool `json:"worker,omitempty"`

	Launcher *Launcher `json:"launcher,omitempty"`

	SharePorts    bool           `json:"share_ports,omitempty"`    // set SO_REUSEPORT when the program binds one of Ports
	Private       map[string]int `json:"private,omitempty"`        // its ports behind a proxy, by name
	ListenAddress string         `json:"listen_address,omitempty"` // of the sockets of ListenFDs
	MainOnly      bool           `json:"main_only,omitempty"`      // see Command
	InScope       bool           `json:"in_scope,omitempty"`       // see Command; StartKept sets it
	Scope         ScopeFunc      `json:"-"`                        // nil: the keeper stays in the agent's cgroup

	// ListenFDs: the program is given its sockets; see listenfds.go.
	ListenFDs bool             `json:"listen_fds,omitempty"`
	Ask       int              `json:"ask"`   // the stop signal
	Grace     time.Duration    `json:"grace"` // time between the stop signal and SIGKILL
	Restart   starling.Restart `json:"restart"`
	Socket    string           `json:"socket"` // path of the keeper's socket
	With      []string         `json:"-"`      // the keeper's own environment
	Log       string           `json:"log"`
	LogMax    int64            `json:"log_max_bytes"`
	Logs      int              `json:"logs"`
	Secrets   []byte           `json:"secrets,omitempty"` // lines to mask in the output
}

// keeperRequest is a message from the agent to a keeper.
type keeperRequest struct {
	Stop  bool          `json:"stop,omitempty"` // stop the release, with Ask and Grace as in KeeperOrder
	Ask   int           `json:"ask,omitempty"`
	Grace time.Duration `json:"grace,omitempty"`
	Tail  bool          `json:"tail,omitempty"` // return the release's latest output
	Bind  *[]uint64     `json:"bind,omitempty"` // the answer to Binding: further sockets for KeeperOrder.Ours
}

// keeperMessage is a message from a keeper to the agent. The first on each connection has Runs.
type keeperMessage struct {
	Runs       *keptRun    `json:"runs,omitempty"`
	Tail       *string     `json:"tail,omitempty"`
	ErrorFirst bool        `json:"error_first,omitempty"` // of Tail; see applog.Excerpt
	Exited     bool        `json:"exited,omitempty"`      // the first process has ended
	Ended      *keptEnding `json:"ended,omitempty"`       // all processes have exited; the keeper's last message
	// Binding is about to be bound, and waits for an answer. Only the agent that started the keeper is told.
	Binding *sockets.Binding `json:"binding,omitempty"`
}

// keptRun describes the process that a keeper runs.
type keptRun struct {
	Release  KeptRelease    `json:"release"`
	Pid      int            `json:"pid"`
	Tree     uint64         `json:"tree"`
	Alone    int            `json:"alone,omitempty"` // see Tree.alone
	Restarts int            `json:"restarts,omitempty"`
	Private  map[string]int `json:"private,omitempty"` // see KeeperOrder
	Ports    []uint16       `json:"ports,omitempty"`   // likewise
	Backup   bool           `json:"backup,omitempty"`  // it is a backup keeper that has not taken over
}

// ports falls back on the process's environment, because keepers of 0.3.0 and earlier do not report them.
func (r *keptRun) ports() []uint16 {
	if r.Ports != nil {
		return r.Ports
	}
	env, _ := os.ReadFile(File(r.Pid, "environ")) // a process that has exited has no ports
	return PortsOf(strings.Split(string(env), "\x00"))
}

// keptEnding says how a run has ended.
type keptEnding struct {
	Error string `json:"error,omitempty"` // empty: exit status 0
	Unrun bool   `json:"unrun,omitempty"` // it could not be started
	Left  int    `json:"left,omitempty"`
	Stuck string `json:"stuck,omitempty"`
	Tail  string `json:"tail,omitempty"`

	ErrorFirst  bool `json:"error_first,omitempty"` // of Tail; see applog.Excerpt
	OutOfMemory bool `json:"out_of_memory,omitempty"`
}

// writeLine writes one line within messageTimeout.
func writeLine(c net.Conn, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if err := c.SetWriteDeadline(time.Now().Add(messageTimeout)); err != nil {
		return err
	}
	_, err = c.Write(append(b, '\n'))
	return err
}

// lineReader reads the lines of the other side.
type lineReader struct{ *bufio.Scanner }

func readLines(c net.Conn) lineReader {
	s := bufio.NewScanner(c)
	s.Buffer(nil, maxMessageBytes)
	return lineReader{s}
}

var errDisconnected = errors.New("the other side has disconnected")

func (r lineReader) next(v any) error {
	if !r.Scan() {
		return errors.Join(errDisconnected, r.Err())
	}
	if err := json.Unmarshal(r.Bytes(), v); err != nil {
		return fmt.Errorf("malformed line: %w", err)
	}
	return nil
}
