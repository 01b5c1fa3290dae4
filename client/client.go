// Package client is the Go client of Starling's HTTP API.
//
// A [Client] calls one server, any of any region, which passes each request on to where it
// belongs. Given several of a region it goes on to the next when one cannot be reached. [FromEnv] takes its address and token from where the command line takes them.
//
// Errors wrap the sentinels of package starling, for errors.Is: ErrNotFound, ErrConflict,
// ErrForbidden, ErrUnavailable. What a server says beyond that is an [Error]: which part of
// the input is wrong, as a JSON pointer, and a hint what to do. ErrUnavailable is worth
// another try; a submission is safe to repeat with an idempotency key.
//
// [Client.Wait] follows one deployment to its end and [Client.Events] all that happens, both
// over changes of leader and broken connections.
package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/internal/host/outbound"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// MaxBodyBytes bounds an answer that the client reads into memory.
const MaxBodyBytes = 80 << 20

// DefaultAddr is where a server on this computer listens.
const DefaultAddr = "http://127.0.0.1:7470"

// MaxAddrs bounds the servers that a client knows.
const MaxAddrs = 16

// pingAfter so long a silence, HTTP/2 finds out whether a connection is dead: retries would use it again.
const pingAfter = 15 * time.Second

// Config says how to reach a server.
type Config struct {
	Addr   string // base URL, or host:port; several of one region separated by commas, MaxAddrs at most; default DefaultAddr
	Token  string // bearer token; may be empty
	CACert string // PEM file of the authority behind the server's certificate; default: the system's
	HTTP   *http.Client

	// ClientCert and ClientKey are PEM files, for a proxy or load balancer that requires a client certificate.
	ClientCert, ClientKey string
}

// FromEnv returns the Config that STARLING_ADDR, STARLING_TOKEN, STARLING_CACERT, STARLING_CLIENT_CERT and STARLING_CLIENT_KEY give.
func FromEnv() Config {
	return Config{
		Addr: os.Getenv("STARLING_ADDR"), Token: os.Getenv("STARLING_TOKEN"), CACert: os.Getenv("STARLING_CACERT"),
		ClientCert: os.Getenv("STARLING_CLIENT_CERT"), ClientKey: os.Getenv("STARLING_CLIENT_KEY"),
	}
}

// Client calls one server, which passes each request on to where it belongs. Safe for concurrent use.
type Client struct {
	servers *servers
	token   string
	source  TokenSource // nil: token
	http    *http.Client
	bulk    *bulkPool // nil: the caller supplied http

	consistent, stale bool
	region            string // see InRegion

	retries     *retries      // nil: see WithRetries
	stallLimit  time.Duration // of one attempt; 0: none
	hasFallback bool          // the caller has another request to try if a server cannot serve this one
}

// Stale returns a client whose reads of one thing take what the server that is called
// knows of it, which may be old: the place that knows better need not be reachable.
func (c *Client) Stale() *Client {
	out := *c
	out.stale, out.consistent = true, false
	return &out
}

// Consistent returns a client whose reads of apps, releases, goals and deployments show
// every change that was acknowledged before they began. Each waits for a log entry, which
// the reads of a moment share, and needs a quorum.
func (c *Client) Consistent() *Client {
	out := *c
	out.consistent, out.stale = true, false
	return &out
}

// read fetches what has a consistent form.
func read[T any](ctx context.Context, c *Client, path string, q url.Values) (T, error) {
	if c.consistent {
		q.Set("consistent", "")
	}
	if c.stale {
		q.Set("stale", "")
	}
	if len(q) > 0 {
		path += "?" + q.Encode()
	}
	return fetch[T](ctx, c, http.MethodGet, path, nil, nil)
}

// New returns a client; it does not connect yet.
func New(cfg Config) (*Client, error) {
	servers, err := parseServers(input.Word(cfg.Addr))
	if err != nil {
		return nil, err
	}
	hc := cfg.HTTP
	var bulk *bulkPool
	if hc == nil {
		transport := http.DefaultTransport.(*http.Transport).Clone()
		transport.HTTP2 = &http.HTTP2Config{SendPingTimeout: pingAfter}
		if len(servers.urls) > 1 {
			transport.DialContext = (&net.Dialer{Timeout: dialWithin, KeepAlive: dialKeepAlive}).DialContext
		}
		var pool *x509.CertPool
		if cfg.CACert != "" {
			pem, err := input.ReadFile(cfg.CACert)
			if err != nil {
				return nil, fmt.Errorf("authority: %w (STARLING_CACERT)", err)
			}
			pool = x509.NewCertPool()
			if !pool.AppendCertsFromPEM(pem) {
				return nil, fmt.Errorf("CA: %s contains no certificate (STARLING_CACERT)", cfg.CACert)
			}
		}
		cert := outbound.ClientCert{CertFile: cfg.ClientCert, KeyFile: cmp.Or(cfg.ClientKey, cfg.ClientCert)}
		if cert.KeyFile != "" {
			if _, err := cert.Load(); err != nil {
				return nil, fmt.Errorf("%w (STARLING_CLIENT_CERT, STARLING_CLIENT_KEY)", err)
			}
		}
		transport.TLSClientConfig = cert.TLS(pool)
		hc, bulk = &http.Client{Transport: transport}, &bulkPool{template: transport}
	}
	return &Client{servers: servers, token: input.Word(cfg.Token), http: hc, bulk: bulk}, nil
}

// doOnce sends in as JSON (or as it is, if it is a []byte) and decodes the answer into out.
func (c *Client) doOnce(ctx context.Context, method, path string, h http.Header, in, out any) error {
	var body io.Reader
	if h == nil {
		h = http.Header{}
	}
	switch v := in.(type) {
	case nil:
	case []byte:
		body = bytes.NewReader(v)
		h.Set("Content-Type", "application/octet-stream")
	default:
		b, err := json.Marshal(in)
		if err != nil {
			return fmt.Errorf("%s %s: %w", method, path, err)
		}
		body = bytes.NewReader(b)
		h.Set("Content-Type", "application/json")
	}
	res, err := c.request(ctx, method, path, h, body)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	b, err := io.ReadAll(io.LimitReader(res.Body, MaxBodyBytes+1))
	switch {
	case err != nil:
		return fmt.Errorf("%s %s: %w", method, path, errors.Join(starling.ErrUnavailable, err))
	case len(b) > MaxBodyBytes:
		return fmt.Errorf("%s %s: the response exceeds %d bytes", method, path, MaxBodyBytes)
	}
	switch v := out.(type) {
	case nil:
		return nil
	case *[]byte:
		*v = b
		return nil
	default:
		if err := json.Unmarshal(b, out); err != nil {
			return fmt.Errorf("%s %s: %w", method, path, err)
		}
		return nil
	}
}

func fetch[T any](ctx context.Context, c *Client, method, path string, h http.Header, in any) (T, error) {
	var out T
	err := c.do(ctx, method, path, h, in, &out)
	return out, err
}

// staleIfAsked adds the stale parameter to path if the client allows stale reads. It is for endpoints without a
// consistent mode.
func (c *Client) staleIfAsked(path string) string {
	switch {
	case !c.stale:
		return path
	case strings.Contains(path, "?"):
		return path + "&stale"
	}
	return path + "?stale"
}
