package health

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
	"time"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// SettleTime is how long a release without a health check must run to count as healthy.
const SettleTime = starling.SettleTime

// firstCheckPause follows the first check of a release that does not answer yet. Pauses grow from there to the interval.
const firstCheckPause = 10 * time.Millisecond

// Bounds of the answer of a failing HTTP check.
const (
	maxHealthBodyBytes = 64 << 10 // that are read
	maxHealthSaidBytes = 400      // of the reason
)

// Checker tells whether a release is well. It belongs to one release.
type Checker struct {
	Spec  starling.Health
	Dir   string
	Env   proc.Env
	User  string          // that a command runs as
	Owner *PortOwnerCheck // nil: whoever answers will do
	note  string          // of the last check that passed: what is to be known though it is well

	// Secrets are masked in the output of an exec check, before it is shortened.
	Secrets []byte
	// Wrap changes the command of an exec check. Nil: it runs as it is.
	Wrap func(proc.Command) proc.Command
	// PrivateNetwork is set if an exec check runs in a network that only the release uses.
	PrivateNetwork bool
	// Shared reports whether the previous release or a standby socket also listens at the checked port. Nil: never.
	Shared func() bool
	// PassedSockets is set if Starling opened the release's sockets. A TCP handshake then proves nothing.
	PassedSockets bool
	// FirstPass is called when the first check of an Await has passed. It may be nil.
	FirstPass func()
	// Awaited gets the result of each check of an Await. It may be nil.
	Awaited func(err error)
	// Observe is called after each check that passes, and after each that fails as its predecessor did. It may be nil.
	Observe func(err error)
	// Also is a further condition for a check that has passed. It may be nil.
	Also func() error
	// FirstPage adds a request for / to a TCP check, until the server has answered it or Await has returned.
	FirstPage bool
	// PageHost is the host name in that request, because frameworks refuse names that are not the site's. It may be empty.
	PageHost string
	pageErr  error // of the last answer to that request
	// FirstAnswer makes a TCP check wait, during Await, until the server answers a request for / in any way.
	FirstAnswer bool
	awaitedAt   time.Time
	// Greeting returns what is sent first on the connection of an HTTP or TCP check. It may be nil.
	Greeting func(from, to netip.AddrPort) string
	// Suspended makes checks pass without running. It is set while the next release shares the port.
	Suspended atomic.Bool
	// AwaitNextRun reports whether a worker has finished a run after t. It waits for that until ctx ends. Nil: never.
	AwaitNextRun func(ctx context.Context, t time.Time) bool

	passBegan    atomic.Pointer[time.Time] // when the last probe that passed began; nil: none has
	failingSince atomic.Pointer[time.Time] // nil: the last check passed
	passedAt     atomic.Pointer[time.Time] // nil: none has
}

// Await returns nil once the checks have passed for HealthyAfter.
func (c *Checker) Await(ctx context.Context) error {
	c.awaitedAt = time.Now()
	defer func() { c.FirstPage, c.FirstAnswer = false, false }()
	passed := c.FirstPass == nil
	return awaitHealthy(ctx, c.Spec, func(ctx context.Context) error {
		err := c.Once(ctx)
		if c.Awaited != nil && ctx.Err() == nil {
			c.Awaited(err)
		}
		if err == nil && !passed {
			passed = true
			c.FirstPass()
		}
		return err
	})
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
		if retry.Sleep(ctx, pause) != nil {
			if errors.Is(context.Cause(ctx), errHealthDeadline) {
				return fmt.Errorf("not healthy within %s: %w", spec.Deadline, cmp.Or(last, errTooShort))
			}
			return context.Cause(ctx)
		}
	}
}

// ErrTimeout marks a check that used up its timeout. The process may only be busy.
var ErrTimeout = errors.New(starling.HealthTimeoutText)

// CauseOf returns the code of an error that may come from a check, or "" if it has none.
func CauseOf(err error) starling.Cause {
	if errors.Is(err, ErrTimeout) {
		return starling.CauseCheckTimeout
	}
	return ""
}

var (
	errHealthDeadline = errors.New("health check deadline exceeded")
	errTooShort       = errors.New("no check has passed for long enough")
)

// Pace of asking a release that does well.
const (
	CheckAgainEvery = 2 * time.Second // at most, whatever its interval
	execAgainEvery  = 4 * time.Second // at most, since each starts a process
	CheckOnceMore   = time.Second     // after a check that has failed: one alone is no failure
)

// Again asks a release that did well. One check that fails is followed by another at once: a
// release is ill when both fail.
func (c *Checker) Again(ctx context.Context) error {
	if c == nil || c.Once(ctx) == nil {
		return nil
	}
	if err := retry.Sleep(ctx, min(c.Spec.Interval.D(), CheckOnceMore)); err != nil {
		return err
	}
	if err := c.Once(ctx); err != nil {
		return fmt.Errorf("it was healthy, but now fails: %w", err)
	}
	return nil
}

// Pause is how long a release that does well is left alone.
func (c *Checker) Pause() time.Duration {
	switch {
	case c == nil:
		return execAgainEvery
	case len(c.Spec.Exec) > 0:
		return max(c.Spec.Interval.D(), execAgainEvery)
	}
	return max(c.Spec.Interval.D(), CheckAgainEvery)
}

// Remark returns what is to be known of a release that does well.
func (c *Checker) Remark() string {
	if c == nil {
		return ""
	}
	return c.note
}

// Running is the checker of a release without a health check that must run for longer than
// settleTime. It always passes: that the release has ended is told by who keeps it.
func Running(least starling.Duration) *Checker {
	return &Checker{Spec: starling.Health{Interval: starling.Duration(SettleTime), Timeout: starling.Duration(SettleTime), HealthyAfter: least, Deadline: 2 * least}}
}

// FailingFor returns how long checks have failed without a break.
func (c *Checker) FailingFor() time.Duration {
	if since := c.failingSince.Load(); since != nil && !c.Suspended.Load() {
		return time.Since(*since)
	}
	return 0
}

// PassedSince reports whether a check has passed after t.
func (c *Checker) PassedSince(t time.Time) bool {
	at := c.passedAt.Load()
	return at != nil && at.After(t)
}

// Once runs a single check.
func (c *Checker) Once(ctx context.Context) error {
	if c.Suspended.Load() {
		return nil
	}
	probed, err := c.probeAcrossRuns(ctx)
	if err == nil && c.Also != nil {
		err = c.Also()
	}
	if err == nil && c.FirstAnswer {
		err = c.checkFirstAnswer(ctx)
	}
	if err == nil && c.FirstPage {
		err = c.checkFirstPage(ctx)
	}
	if c.Observe != nil && (err == nil || ctx.Err() == nil && c.failingSince.Load() != nil) {
		c.Observe(err)
	}
	if err == nil {
		c.failingSince.Store(nil)
		c.passedAt.Store(new(time.Now()))
	} else {
		c.failingSince.CompareAndSwap(nil, &probed)
	}
	return err
}

// probeAcrossRuns repeats a probe that fails between two runs of a worker, for up to the deadline of any start.
// It returns when the last probe ended, and its result.
func (c *Checker) probeAcrossRuns(ctx context.Context) (time.Time, error) {
	for due := time.Now().Add(c.Spec.Deadline.D()); ; {
		began := time.Now()
		err := c.probe(ctx)
		ended := time.Now()
		if err == nil {
			c.passBegan.Store(new(began))
			return ended, nil
		}
		if ended.Sub(began) >= c.Spec.Timeout.D() {
			err = fmt.Errorf("%w: %w", ErrTimeout, err)
		}
		if ended.After(due) || !c.failedBetweenRuns(ctx) || retry.Sleep(ctx, c.Spec.Interval.D()) != nil {
			return ended, err
		}
	}
}

// shutdownTime is how long before its exit a worker may fail its check, because it is shutting down.
// The failure of one that keeps running is reported that much later.
const shutdownTime = 3 * time.Second

// failedBetweenRuns reports whether a worker has finished a run since its check last passed, or does so within
// shutdownTime. A check that was failing before is not excused.
func (c *Checker) failedBetweenRuns(ctx context.Context) bool {
	passed := c.passBegan.Load()
	if c.AwaitNextRun == nil || passed == nil || c.failingSince.Load() != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, shutdownTime)
	defer cancel()
	return c.AwaitNextRun(ctx, *passed)
}

func (c *Checker) probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.Spec.Timeout.D())
	defer cancel()
	switch {
	case c.Spec.HTTP != "":
		return c.ask(c.Spec.HTTP, func(url string, dial dialFunc) (netip.AddrPort, error) { return c.checkHTTP(ctx, url, "", dial) })
	case c.Spec.TCP != "":
		return c.ask(c.Spec.TCP, func(addr string, dial dialFunc) (netip.AddrPort, error) { return c.checkTCP(ctx, addr, dial) })
	case len(c.Spec.Exec) == 0:
		return nil
	default:
		argv, _ := c.Env.Argv(c.Spec.Exec) // names that are not set were refused, or are meant so
		cmd := proc.Command{Argv: argv, Dir: c.Dir, Env: c.Env.List(), User: c.User, Secrets: c.Secrets}
		if c.Wrap != nil {
			cmd = c.Wrap(cmd)
		}
		err := proc.RunToEnd(ctx, "health check", cmd, nil)
		if err == nil && !c.PrivateNetwork && proc.AsksForPort(c.Spec.Exec) {
			err = c.checkPort()
		}
		return err
	}
}

// checkPort returns an error if the port that the machine has for releases is another's: what a command has
// asked there was not this release.
func (c *Checker) checkPort() error {
	port, err := strconv.ParseUint(c.Env["PORT"], 10, 16)
	if err != nil {
		return nil //nolint:nilerr // it means something else here
	}
	note, err := c.Owner.checkHolder(uint16(port))
	if c.note = note; err != nil {
		return fmt.Errorf("health check: %w", err)
	}
	return nil
}

// ask runs a check of an address. Who has answered, well or ill, must be the release.
func (c *Checker) ask(address string, check func(string, dialFunc) (netip.AddrPort, error)) error {
	full, err := c.Env.Expand(address)
	if err != nil {
		return fmt.Errorf("health check: %w", err)
	}
	dial, shared := new(net.Dialer).DialContext, c.Shared != nil && c.Shared()
	if shared {
		dial = c.dialRelease
	}
	if c.Greeting != nil {
		dial = c.greeted(dial)
	}
	peer, err := check(full, dial)
	if peer.IsValid() && !shared {
		note, stranger := c.Owner.checkAnswer(question{to: peer, meant: !strings.Contains(authorityOf(address), "$"), http: c.Spec.HTTP != ""})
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

func (c *Checker) greeted(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		if _, err := io.WriteString(conn, c.Greeting(conn.LocalAddr().(*net.TCPAddr).AddrPort(), peerOf(conn))); err != nil {
			return nil, errors.Join(err, conn.Close())
		}
		return conn, nil
	}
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

// checkTCP wants a connection. With passed sockets the release must also accept it.
func (c *Checker) checkTCP(ctx context.Context, addr string, dial dialFunc) (peer netip.AddrPort, err error) {
	conn, err := dial(ctx, "tcp", addr)
	if err != nil {
		return peer, err
	}
	peer = peerOf(conn)
	if c.PassedSockets && c.listensAt(peer) == nil {
		if conn, err = c.requireAccept(ctx, conn); err != nil {
			return netip.AddrPort{}, err
		}
		if _, deferred := conn.(*deferredConn); deferred {
			_, err = conn.Write([]byte("\n"))
		}
	}
	return peer, errors.Join(err, conn.Close())
}

func peerOf(conn net.Conn) netip.AddrPort {
	if a, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
		return a.AddrPort()
	}
	return netip.AddrPort{}
}

// checkHTTP wants a 2xx answer; a redirect is none, wherever it leads. Each check opens a
// connection of its own: an old one may lead to a process that is ending.
func (c *Checker) checkHTTP(ctx context.Context, url, host string, dial dialFunc) (peer netip.AddrPort, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return peer, err
	}
	req.Host = host // empty: that of the URL
	for name, value := range c.Spec.Headers {
		if value, err = c.Env.Expand(value); err != nil {
			return peer, fmt.Errorf("header %s: %w", name, err)
		}
		if strings.EqualFold(name, "Host") {
			req.Host = value
		} else {
			req.Header.Set(name, value)
		}
	}
	trace := &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) { peer = peerOf(c.Conn) }}
	tr := &http.Transport{DisableKeepAlives: true, DialContext: func(_ context.Context, network, address string) (net.Conn, error) {
		return dial(ctx, network, address) // the transport's own context does not end with the check
	}}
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
		return peer, fmt.Errorf("%s answered %s, to %.200q: redirects are not followed", url, res.Status, to)
	}
	body, _ := io.ReadAll(io.LimitReader(res.Body, maxHealthBodyBytes)) // only for the reason below
	return peer, &statusError{res.StatusCode, fmt.Sprintf("%s answered %s: %q", url, res.Status, starling.Clip(string(body), maxHealthSaidBytes))}
}

// statusError is an HTTP response that is neither a success nor a redirect.
type statusError struct {
	status int
	text   string
}

func (e *statusError) Error() string { return e.text }
