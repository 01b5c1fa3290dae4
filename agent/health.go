package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/sockets"
	"github.com/starlingdeploy/starling/retry"
)

// settleTime is how long a release without a health check must run to count as healthy.
const settleTime = time.Second

// firstCheckPause follows the first check of a release that does not answer yet. Pauses grow from there to the interval.
const firstCheckPause = 10 * time.Millisecond

// Bounds of the answer of a failing HTTP check.
const (
	maxHealthBodyBytes = 64 << 10 // that are read
	maxHealthSaidBytes = 400      // of the reason
)

// checker tells whether a release is well. It belongs to one release.
type checker struct {
	spec    starling.Health
	dir     string
	env     proc.Env
	user    string   // that a command runs as
	witness *witness // nil: whoever answers will do
	note    string   // of the last check that passed: what is to be known though it is well

	keeper []string // see entrance
	porch  *porch   // where connections wait for the release; nil: nowhere
	// rival is the release before, which listens at the same port until this one has taken over; nil: there is none.
	rival atomic.Pointer[pack]
	// next is what has started of the next release, which comes up at the same port; nil: there is none.
	next atomic.Pointer[crew]
}

func (c *checker) await(ctx context.Context) error {
	return awaitHealthy(ctx, c.spec, c.once)
}

// awaitHealthy returns nil once probe has passed without a break for
// spec.HealthyAfter, and the last problem when spec.Deadline has passed without
// that. It returns the cause of ctx when that ends first.
func awaitHealthy(ctx context.Context, spec starling.Health, probe func(context.Context) error) error {
	deadline := time.Now().Add(spec.Deadline.D())
	ctx, cancel := context.WithDeadlineCause(ctx, deadline, errHealthDeadline)
	defer cancel()
	began, starting := time.Now(), spec.HTTP != "" || spec.TCP != "" // a command costs too much to be hurried
	var since time.Time                                              // of the first pass in a row
	var last error
	for {
		asked := time.Now()
		err := probe(ctx)
		switch now := time.Now(); {
		case ctx.Err() != nil, !now.Before(deadline): // it was cut short, and may not say what is wrong
			last = cmp.Or(last, err)
		case err != nil:
			since, last = time.Time{}, err
		case since.IsZero():
			since, starting = now, false
		}
		if !since.IsZero() && time.Since(since) >= spec.HealthyAfter.D() && ctx.Err() == nil {
			return nil
		}
		pause := max(spec.Interval.D(), time.Millisecond) - time.Since(asked)
		switch {
		case starting: // the window begins when the release answers, not an interval later
			pause = min(pause, max(firstCheckPause, time.Since(began)/2))
		case !since.IsZero(): // and its last check is at its end
			pause = min(pause, spec.HealthyAfter.D()-time.Since(since))
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			if errors.Is(context.Cause(ctx), errHealthDeadline) {
				return fmt.Errorf("not healthy within %s: %w", spec.Deadline, cmp.Or(last, errTooShort))
			}
			return context.Cause(ctx)
		}
	}
}

var (
	errHealthDeadline = errors.New("deadline of the health check")
	errTooShort       = errors.New("no check has passed for long enough")
)

// Pace of asking a release that does well.
const (
	checkAgainEvery = 2 * time.Second // at most, whatever its interval
	execAgainEvery  = 4 * time.Second // at most, since each starts a process
	checkOnceMore   = time.Second     // after a check that has failed: one alone is no failure
)

// again asks a release that did well. One check that fails is followed by another at once: a
// release is ill when both fail.
func (c *checker) again(ctx context.Context) error {
	if c == nil || c.once(ctx) == nil {
		return nil
	}
	if err := retry.Sleep(ctx, min(c.spec.Interval.D(), checkOnceMore)); err != nil {
		return err
	}
	if err := c.once(ctx); err != nil {
		return fmt.Errorf("it was well, and now: %w", err)
	}
	return nil
}

// pause is how long a release that does well is left alone.
func (c *checker) pause() time.Duration {
	switch {
	case c == nil:
		return execAgainEvery
	case len(c.spec.Exec) > 0:
		return max(c.spec.Interval.D(), execAgainEvery)
	}
	return max(c.spec.Interval.D(), checkAgainEvery)
}

// remark returns what is to be known of a release that does well.
func (c *checker) remark() string {
	if c == nil {
		return ""
	}
	return c.note
}

// checkOfRunning is the checker of a release without a health check that must run for longer than
// settleTime. It always passes: that the release has ended is told by who keeps it.
func checkOfRunning(least starling.Duration) *checker {
	return &checker{spec: starling.Health{Interval: starling.Duration(settleTime), Timeout: starling.Duration(settleTime), HealthyAfter: least, Deadline: 2 * least}}
}

// once runs a single check.
func (c *checker) once(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.spec.Timeout.D())
	defer cancel()
	switch {
	case c.spec.HTTP != "":
		return c.ask(c.spec.HTTP, func(url string) (netip.AddrPort, error) { return checkHTTP(ctx, url, c.dialer()) })
	case c.spec.TCP != "":
		return c.ask(c.spec.TCP, func(addr string) (netip.AddrPort, error) { return checkTCP(ctx, addr, c.dialer()) })
	case len(c.spec.Exec) == 0:
		return nil
	default:
		argv, _ := c.env.Argv(c.spec.Exec) // names that are not set were refused, or are meant so
		err := proc.RunToEnd(ctx, "health check", proc.Command{Argv: argv, Dir: c.dir, Env: c.env.List(), User: c.user, Entrance: c.marked()}, nil)
		if err == nil && proc.AsksForPort(c.spec.Exec) {
			err = c.checkPort()
		}
		return err
	}
}

// checkPort returns an error if the port that the machine has for releases is another's: what a command has
// asked there was not this release.
func (c *checker) checkPort() error {
	port, err := strconv.ParseUint(c.env["PORT"], 10, 16)
	if err != nil {
		return nil //nolint:nilerr // it means something else here
	}
	note, err := c.witness.checkHolder(uint16(port))
	if c.note = note; err != nil {
		return fmt.Errorf("health check: %w", err)
	}
	return nil
}

// ask runs a check of an address. Who has answered, well or ill, must be the release.
func (c *checker) ask(address string, check func(string) (netip.AddrPort, error)) error {
	full, err := c.env.Expand(address)
	if err != nil {
		return fmt.Errorf("health check: %w", err)
	}
	peer, err := check(full)
	if peer.IsValid() {
		note, stranger := c.witness.checkAnswer(question{to: peer, meant: !strings.Contains(authorityOf(address), "$"), http: c.spec.HTTP != ""})
		c.note = note
		switch {
		case err == nil:
			err = stranger
		case stranger != nil:
			err = fmt.Errorf("%w; %w", err, stranger)
		}
	}
	if err != nil {
		return fmt.Errorf("health check: %w", err)
	}
	return nil
}

// authorityOf returns the part of a URL or an address that says who is asked.
func authorityOf(address string) string {
	if _, rest, ok := strings.Cut(address, "://"); ok {
		address = rest
	}
	if i := strings.IndexAny(address, "/?#"); i >= 0 {
		address = address[:i]
	}
	return address
}

// amongOthers reports whether the release is not the only one that listens at its port.
func (c *checker) amongOthers() bool {
	return c.rival.Load() != nil || c.porch != nil && c.porch.held()
}

// marked has what an exec check connects to be the release that the checker is about, where there are two.
func (c *checker) marked() *proc.Entrance {
	if !c.amongOthers() {
		return nil
	}
	return &proc.Entrance{Keeper: c.keeper, Call: unix.SYS_CONNECT, Heard: func(n *proc.SeccompNotice) {
		if fd, err := sockets.Duplicate(int(n.Pid), int(int32(n.Args[0]))); err == nil {
			_ = markChecks(fd) // of a socket that has no such thing; the check tells whom it has reached
			_ = unix.Close(fd)
		}
	}}
}

// markChecks has the packets of a socket known as a health check's.
func markChecks(fd int) error {
	four := unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_TOS, checkMark)
	if six := unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_TCLASS, checkMark); four != nil {
		return six // a socket of either kind will do
	}
	return nil
}

// dialer connects to the release that the checker is about, where there are two.
func (c *checker) dialer() *net.Dialer {
	if !c.amongOthers() {
		return &net.Dialer{}
	}
	return &net.Dialer{Control: func(_, _ string, conn syscall.RawConn) (err error) {
		ctl := conn.Control(func(fd uintptr) { err = markChecks(int(fd)) })
		return errors.Join(ctl, err)
	}}
}

// checkTCP wants a connection.
func checkTCP(ctx context.Context, addr string, d *net.Dialer) (peer netip.AddrPort, err error) {
	conn, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return peer, err
	}
	return peerOf(conn), conn.Close()
}

func peerOf(conn net.Conn) netip.AddrPort {
	if a, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
		return a.AddrPort()
	}
	return netip.AddrPort{}
}

// checkHTTP wants a 2xx answer; a redirect is none, wherever it leads. Each check opens a
// connection of its own: an old one may lead to a process that is ending.
func checkHTTP(ctx context.Context, url string, d *net.Dialer) (peer netip.AddrPort, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return peer, err
	}
	trace := &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) { peer = peerOf(c.Conn) }}
	tr := &http.Transport{DisableKeepAlives: true, DialContext: d.DialContext}
	defer tr.CloseIdleConnections()
	client := http.Client{Transport: tr, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	res, err := client.Do(req.WithContext(httptrace.WithClientTrace(ctx, trace)))
	if err != nil {
		return peer, err
	}
	defer res.Body.Close()
	if res.StatusCode/100 == 2 {
		return peer, nil
	}
	if to := res.Header.Get("Location"); to != "" {
		return peer, fmt.Errorf("%s answered %s, to %.200q: a redirect is not followed", url, res.Status, to)
	}
	body, _ := io.ReadAll(io.LimitReader(res.Body, maxHealthBodyBytes)) // only for the reason below
	return peer, fmt.Errorf("%s answered %s: %q", url, res.Status, starling.Clip(string(body), maxHealthSaidBytes))
}
