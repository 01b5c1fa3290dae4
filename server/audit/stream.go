package audit

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// The kinds of streams.
const (
	KindFile    = "file"
	KindSyslog  = "syslog"
	KindWebhook = "webhook"
)

const (
	syslogTimeout  = 30 * time.Second
	syslogPriority = 13*8 + 6 // facility "log audit", severity "informational"
)

// CheckStream validates a stream. It returns the destination without the URL's path and query, which may be secret.
func CheckStream(n starling.NewAuditStream) (to string, err error) {
	if err := starling.CheckName("name", n.Name); err != nil {
		return "", err
	}
	u, err := url.Parse(n.URL)
	sound := err == nil && u.Hostname() != "" && u.User == nil && len(n.URL) <= starling.MaxSinkURLBytes
	switch n.Kind {
	case KindFile:
		if n.URL != "" {
			return "", starling.WithHint("url", "omit it: each server writes to audit/NAME in its data_dir", "is not allowed for a file stream")
		}
		return "audit/" + n.Name, nil
	case KindSyslog:
		if !sound || u.Scheme != "tcp" && u.Scheme != "tls" || u.Port() == "" {
			return "", starling.WithHint("url", "use tls://HOST:PORT or tcp://HOST:PORT; UDP would lose entries", "is not a syslog address")
		}
	case KindWebhook:
		if !sound || u.Scheme != "https" && u.Scheme != "http" {
			return "", starling.WithHint("url", "use https://HOST/PATH, without a username or password", "is not a webhook URL")
		}
	default:
		return "", starling.WithHint("kind", "use file, syslog or webhook", "%.40q is not a stream kind", n.Kind)
	}
	return u.Scheme + "://" + u.Host, nil
}

// Syslog sends lines as RFC 5424 messages with octet-counting framing (RFC 5425, 6587).
type Syslog struct {
	URL    string
	Host   string // the sender's host name
	Dialer *net.Dialer
	TLS    *tls.Config // nil: trust the system's CAs
}

// Send delivers lines over a new connection. Syslog has no acknowledgements, so Send half-closes the connection and
// treats the receiver's clean close as proof that it has read everything.
func (s Syslog) Send(ctx context.Context, lines []byte, now time.Time) error {
	u, err := url.Parse(s.URL)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, syslogTimeout)
	defer cancel()
	dial := s.Dialer.DialContext
	if u.Scheme == "tls" {
		dial = (&tls.Dialer{NetDialer: s.Dialer, Config: s.TLS}).DialContext
	}
	conn, err := dial(ctx, "tcp", u.Host)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	var out []byte
	header := fmt.Sprintf("<%d>1 %s %s starling - audit - ", syslogPriority, now.UTC().Format("2006-01-02T15:04:05.000Z"), s.Host)
	for line := range bytes.Lines(lines) {
		out = fmt.Appendf(out, "%d %s%s", len(header)+len(line)-1, header, line[:len(line)-1])
	}
	if _, err := conn.Write(out); err != nil {
		return err
	}
	if err := stillOpen(conn); err != nil {
		return err
	}
	if err := conn.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
		return err
	}
	if _, err := io.Copy(io.Discard, conn); err != nil {
		return fmt.Errorf("the receiver may not have read all entries: %w", errors.Join(ctx.Err(), err))
	}
	return nil
}

// earlyCloseWait is the time allowed to detect a receiver that accepts a connection and then closes it, such as a proxy
// without a backend.
const earlyCloseWait = 250 * time.Millisecond

func stillOpen(conn net.Conn) error {
	if err := conn.SetReadDeadline(time.Now().Add(earlyCloseWait)); err != nil {
		return err
	}
	_, err := conn.Read(make([]byte, 1))
	if late, ok := errors.AsType[net.Error](err); !ok || !late.Timeout() {
		return errors.Join(errors.New("the receiver closed the connection or sent a reply, which a syslog server does not do"), err)
	}
	return conn.SetReadDeadline(time.Time{})
}
