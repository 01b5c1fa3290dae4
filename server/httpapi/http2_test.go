package httpapi

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// onePipe is a listener with one connection, in memory.
type onePipe struct {
	conns chan net.Conn
	once  sync.Once
}

func (l *onePipe) Accept() (net.Conn, error) {
	if c, ok := <-l.conns; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *onePipe) Close() error   { l.once.Do(func() { close(l.conns) }); return nil }
func (l *onePipe) Addr() net.Addr { return &net.TCPAddr{} }

// overHTTP2 serves the API on a single connection, and returns its client.
func overHTTP2(t *testing.T, b allServices) *http.Client {
	t.Helper()
	var h2 http.Protocols
	h2.SetUnencryptedHTTP2(true)
	near, far := net.Pipe()
	l := &onePipe{conns: make(chan net.Conn, 1)}
	l.conns <- far
	srv := &http.Server{Handler: New(Config{Services: servicesOf(b)}), Protocols: &h2, ReadHeaderTimeout: time.Hour}
	go func() { _ = srv.Serve(l) }() // until Close
	t.Cleanup(func() { _ = srv.Close() })
	return &http.Client{Transport: &http.Transport{Protocols: &h2, DialContext: func(context.Context, string, string) (net.Conn, error) { return near, nil }}}
}

// sleeper runs commands that read nothing, and are silent for longer than a write may take.
type sleeper struct{ *backend }

func (sleeper) RunBeside(context.Context, string, string, starling.RunRequest, io.Reader) (func(func(starling.RunEvent) error) error, error) {
	return func(tell func(starling.RunEvent) error) error {
		if err := tell(starling.RunEvent{Began: &starling.RunBegan{}}); err != nil {
			return err
		}
		time.Sleep(4 * writeWithin)
		return tell(starling.RunEvent{Ended: &starling.RunEnded{Status: 3}})
	}, nil
}

func TestHTTP2CarriesSilentCommandsWithOpenInput(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := newBackend("us")
		if _, err := b.propose("ann", raftfsm.TypeAppApply, raftfsm.AppApply{App: starling.App{Name: "web", Home: "us"}}); err != nil {
			t.Fatal(err)
		}
		c, err := client.New(client.Config{Addr: "http://starling.test", HTTP: overHTTP2(t, sleeper{b})})
		if err != nil {
			t.Fatal(err)
		}
		stdin, keyboard := io.Pipe()
		defer keyboard.Close()
		for range 2 { // the connection outlives a command
			ended, err := c.Run(t.Context(), "web", starling.RunRequest{Command: []string{"sleep"}}, stdin, io.Discard, io.Discard)
			if err != nil || ended.Status != 3 {
				t.Fatalf("ended %+v: %v", ended, err)
			}
		}
	})
}

func TestEventsTellWhoLeads(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := newBackend("us")
		lead := func(name string) {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.leader = name
		}
		lead("s1")
		hc := overHTTP2(t, b)
		hc.Timeout = 10 * time.Minute
		res, err := hc.Get("http://starling.test/v1/events?leader=true")
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		lines := bufio.NewScanner(res.Body)
		for _, step := range []struct{ want, next string }{{`"name":"s1"`, ""}, {`"us","self":false`, "s2"}, {`"name":"s2"`, ""}} {
			for lines.Text() != "event: leader" {
				if !lines.Scan() {
					t.Fatalf("%s was not told: %v", step.want, lines.Err())
				}
			}
			if !lines.Scan() || !strings.Contains(lines.Text(), step.want) {
				t.Fatalf("told %q, want %s", lines.Text(), step.want)
			}
			time.Sleep(time.Minute)
			lead(step.next)
		}
	})
}
