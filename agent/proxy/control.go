package proxy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// The control protocol is one JSON request and one JSON answer on each connection to a Unix socket.
// Later agents talk to the proxies of this one, so fields are only ever added.

const (
	maxMessageBytes = 64 << 10
	maxAnswerBytes  = maxMessageBytes + 2*maxAccessLogBytes
	controlTimeout  = time.Minute // a busy machine takes long to load the program
)

// Routes say where and how a proxy forwards.
type Routes struct {
	Protocol      string   `json:"protocol"` // starling.ProxyHTTP or starling.ProxyTCP
	ProxyProtocol bool     `json:"proxy_protocol,omitempty"`
	Backends      []string `json:"backends"` // host:port; without any, clients wait
	// FailFast makes clients fail instead of wait, because no backend is expected.
	FailFast   bool          `json:"fail_fast,omitempty"`
	HoldLonger time.Duration `json:"hold_longer,omitempty"` // is added to HoldTimeout
	// Restarting become backends if the agent goes silent, because their keepers restart them and nobody checks them.
	Restarting []string `json:"restarting,omitempty"`
	// Copies are further ports, each for one backend alone. An empty address means that the copy is down.
	Copies map[int]string `json:"copies,omitempty"`

	// Trusted may send forwarding headers. Nil: loopback and private addresses.
	Trusted []netip.Prefix `json:"trusted,omitzero"`
	// AcceptProxyProtocol requires a PROXY protocol header from trusted addresses.
	AcceptProxyProtocol bool `json:"accept_proxy_protocol,omitempty"`
	// BufferBytes, if positive, is the largest HTTP/1 request body, and each is received before the app is involved.
	BufferBytes int64 `json:"buffer_bytes,omitempty"`

	// Release is the deployment for which HTTP requests are counted. Empty: they are not.
	Release        string `json:"release,omitempty"`
	HealthPath     string `json:"health_path,omitempty"` // of the app's own check; see isProbe
	AccessLog      bool   `json:"access_log,omitempty"`
	AccessLogQuery bool   `json:"access_log_query,omitempty"`

	Artifact starling.Digest `json:"artifact,omitzero"` // of Release
	// Assets lets the proxy answer from Launch.Assets for files that the app lacks.
	Assets bool `json:"assets,omitempty"`
	// Restored says that browsers may have copies of the release's files with later dates; see dates.go.
	Restored bool `json:"restored,omitempty"`

	since time.Time // when the proxy first got routes with this Release
}

// request has at most one field set. An empty one only asks for the Status.
type request struct {
	Routes   *Routes `json:"routes,omitempty"`
	Drain    int     `json:"drain,omitempty"`
	Watch    bool    `json:"watch,omitempty"`
	Close    bool    `json:"close,omitempty"`
	Retire   bool    `json:"retire,omitempty"`
	Finish   bool    `json:"finish,omitempty"`
	Listener bool    `json:"listener,omitempty"` // the answer carries the public socket
	Traffic  bool    `json:"traffic,omitempty"`
}

// Status is the answer to every request.
type Status struct {
	PID     int    `json:"pid"`
	Address string `json:"address"` // as in Launch
	// Program identifies the proxy's executable.
	Program        string       `json:"program,omitempty"`
	Retired        bool         `json:"retired,omitempty"`
	Unattended     bool         `json:"unattended,omitempty"`      // it has added Routes.Restarting to its backends
	Problem        string       `json:"problem,omitempty"`         // why it accepts no connections
	Hung           bool         `json:"hung,omitempty"`            // no backend answers requests; see unanswered
	UnopenedCopies []int        `json:"unopened_copies,omitempty"` // ports of Routes.Copies; the next Route tries them again
	Errors         []ErrorCount `json:"errors,omitempty"`
	Traffic        *Traffic     `json:"traffic,omitempty"` // only for TakeTraffic
}

// Client controls the proxy whose control socket has this path.
type Client string

// Status fails if the proxy does not run, or does not answer before ctx ends.
func (c Client) Status(ctx context.Context) (Status, error) { return c.call(ctx, request{}, nil) }

// TakeTraffic returns the proxy's counts and resets them.
func (c Client) TakeTraffic(ctx context.Context) (*Traffic, error) {
	status, err := c.call(ctx, request{Traffic: true}, nil)
	return status.Traffic, err
}

// Route replaces the routes. When it returns, new requests go only to the new backends.
func (c Client) Route(r Routes) error {
	return c.promptly(request{Routes: &r})
}

// Drain returns when the removed backend with that port has no request or connection left, or fails when ctx ends.
func (c Client) Drain(ctx context.Context, port int) error {
	_, err := c.call(ctx, request{Drain: port}, nil)
	return err
}

// Watch returns when the proxy has retired, closed or died, or when ctx ends.
func (c Client) Watch(ctx context.Context) {
	_, _ = c.call(ctx, request{Watch: true}, nil) // an answer and an error both mean that it is over
}

// Retire makes the proxy stop accepting connections, and tell its HTTP clients to reconnect. It keeps following
// routes, and exits once its connections have ended.
func (c Client) Retire() error {
	return c.promptly(request{Retire: true})
}

// Finish is Retire for an app that stops. Clients do not wait for a backend any more. It returns when no request is
// in progress, including those that have not reached a backend yet, or fails when ctx ends.
func (c Client) Finish(ctx context.Context) error {
	_, err := c.call(ctx, request{Finish: true}, nil)
	return err
}

// Close frees the public port. The proxy exits once its requests have ended.
func (c Client) Close() error {
	return c.promptly(request{Close: true})
}

func (c Client) promptly(req request) error {
	ctx, cancel := context.WithTimeout(context.Background(), controlTimeout)
	defer cancel()
	_, err := c.call(ctx, req, nil)
	return err
}

// Gone reports whether an error of a Client means that no proxy is there.
func Gone(err error) bool {
	return slices.ContainsFunc([]error{fs.ErrNotExist, syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.EPIPE, io.EOF},
		func(gone error) bool { return errors.Is(err, gone) })
}

// call makes one request. If passed is not nil, it gets a descriptor that comes with the answer.
func (c Client) call(ctx context.Context, req request, passed **os.File) (status Status, err error) {
	var conn net.Conn
	err = proc.AtShortPath(string(c), func(path string) (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, "unix", path)
		return err
	})
	if err != nil {
		return status, fmt.Errorf("connect to the proxy: %w", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // interrupts the read below
	var start []byte
	if err = json.NewEncoder(conn).Encode(req); err == nil && passed != nil {
		start, *passed, err = receiveFile(conn.(*net.UnixConn))
	}
	if err == nil {
		err = json.NewDecoder(io.MultiReader(bytes.NewReader(start), io.LimitReader(conn, maxAnswerBytes))).Decode(&status)
	}
	if err != nil {
		return status, fmt.Errorf("the proxy did not answer: %w", cmp.Or(ctx.Err(), err))
	}
	return status, nil
}
