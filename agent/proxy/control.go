package proxy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/starlingdeploy/starling/agent/proc"
)

// The control protocol is one JSON request and one JSON answer on each connection to a Unix socket.
// Later agents talk to the proxies of this one, so fields are only ever added.

const (
	maxMessageBytes = 64 << 10
	controlTimeout  = time.Minute // a busy machine takes long to load the program
)

// Routes say where and how a proxy forwards.
type Routes struct {
	Protocol      string   `json:"protocol"` // starling.ProxyHTTP or starling.ProxyTCP
	ProxyProtocol bool     `json:"proxy_protocol,omitempty"`
	Backends      []string `json:"backends"` // host:port; without any, clients wait
}

// request has at most one field set. An empty one only asks for the Status.
type request struct {
	Routes *Routes `json:"routes,omitempty"`
	Drain  int     `json:"drain,omitempty"`
	Watch  bool    `json:"watch,omitempty"`
	Close  bool    `json:"close,omitempty"`
}

// Status is the answer to every request.
type Status struct {
	PID     int    `json:"pid"`
	Address string `json:"address"` // as in Launch
}

// Client controls the proxy whose control socket has this path.
type Client string

// Status fails if the proxy does not run.
func (c Client) Status() (Status, error) { return c.promptly(request{}) }

// Route replaces the routes. When it returns, new requests go only to the new backends.
func (c Client) Route(r Routes) error {
	_, err := c.promptly(request{Routes: &r})
	return err
}

// Drain returns when the removed backend with that port has no request or connection left, or fails when ctx ends.
func (c Client) Drain(ctx context.Context, port int) error {
	_, err := c.call(ctx, request{Drain: port})
	return err
}

// Watch returns when the proxy has closed or died, or when ctx ends.
func (c Client) Watch(ctx context.Context) {
	_, _ = c.call(ctx, request{Watch: true}) // an answer and an error both mean that it is over
}

// Close frees the public port. The proxy exits once its connections have ended.
func (c Client) Close() error {
	_, err := c.promptly(request{Close: true})
	return err
}

func (c Client) promptly(req request) (Status, error) {
	ctx, cancel := context.WithTimeout(context.Background(), controlTimeout)
	defer cancel()
	return c.call(ctx, req)
}

func (c Client) call(ctx context.Context, req request) (status Status, err error) {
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
	if err = json.NewEncoder(conn).Encode(req); err == nil {
		err = json.NewDecoder(io.LimitReader(conn, maxMessageBytes)).Decode(&status)
	}
	if err != nil {
		return status, fmt.Errorf("the proxy did not answer: %w", errors.Join(ctx.Err(), err))
	}
	return status, nil
}
