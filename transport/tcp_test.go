package transport

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

func (w *world) listenTCP(t *testing.T, region, name string, roles ...starling.Role) *Endpoint {
	t.Helper()
	return listenWith(t, Config{Credentials: w.credentials(t, region, name, roles...), TCP: true})
}

func overTCP(c *Conn) bool {
	_, ok := c.stream.(*tcpStream)
	return ok
}

// tcpPair is pair for a blob stream that must use TCP. On an overloaded host, an attempt may time out.
func tcpPair(t *testing.T, a, b *Endpoint) (near, far *Conn) {
	t.Helper()
	for range 10 {
		if near, far = pair(t, a, b, KindBlob); overTCP(near) {
			return near, far
		}
		if near.link.tcp == nil {
			break
		}
		near.link.tcp.retryAt.Store(0)
	}
	t.Fatal("the stream uses QUIC")
	return nil, nil
}

func sendRandom(t *testing.T, from, to *Conn, size int) {
	t.Helper()
	data := make([]byte, size)
	if _, err := rand.Read(data); err != nil {
		t.Fatal(err)
	}
	written := make(chan error, 1)
	go func() {
		_, err := from.Write(data)
		written <- errors.Join(err, from.CloseWrite())
	}()
	got, err := io.ReadAll(to)
	if err = errors.Join(err, <-written); err != nil || !bytes.Equal(got, data) {
		t.Fatalf("%d of %d bytes: %v", len(got), size, err)
	}
}

func TestTCPCarriesBlobStreams(t *testing.T) {
	const size = 3<<20 + 17
	w := newWorld(t, "c")
	a, b := w.listenTCP(t, "r", "a", starling.RoleMachine), w.listenTCP(t, "r", "b", starling.RoleCache)
	near, far := tcpPair(t, a, b)
	if near.Peer().Name != "b" || far.Peer().Name != "a" || far.Kind() != KindBlob {
		t.Errorf("%s and %s", near, far)
	}
	if err := near.SetReadDeadline(time.Now()); err != nil {
		t.Fatal(err)
	}
	if _, err := near.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a read after the deadline: %v", err)
	}
	if err := near.SetReadDeadline(time.Time{}); err != nil {
		t.Fatal(err)
	}
	sendRandom(t, far, near, size)
	sendRandom(t, near, far, size)
	if s := a.Stats(); s.TCPBytesIn != size || s.TCPBytesOut != size || s.BytesIn != 0 {
		t.Errorf("%+v", s)
	}
}

func TestTCPIsUsedOnlyWhereBothWantIt(t *testing.T) {
	w := newWorld(t, "c")
	roles := []starling.Role{starling.RoleCache, starling.RoleMachine}
	with, other := w.listenTCP(t, "r", "a", roles...), w.listenTCP(t, "r", "b", roles...)
	without, far := w.listen(t, "r", "c", roles...), w.listenTCP(t, "far", "d", roles...)
	for name, c := range map[string]struct {
		from, to *Endpoint
		kind     Kind
	}{
		"the caller has it off": {without, with, KindBlob},
		"the peer has it off":   {with, without, KindBlob},
		"another region":        {with, far, KindBlob},
		"not a blob stream":     {with, other, KindSwarm},
	} {
		if near, _ := pair(t, c.from, c.to, c.kind); overTCP(near) || c.from.Stats().TCPFallbacks > 0 {
			t.Errorf("%s: TCP was tried", name)
		}
	}
}

func TestTCPFallsBackForOnePeer(t *testing.T) {
	for _, port := range []string{"closed", "silent", "of another node"} {
		t.Run(port, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, "c")
			a, b := w.listenTCP(t, "r", "a", starling.RoleMachine), w.listenTCP(t, "r", "b", starling.RoleMachine)
			if err := b.tcp.Close(); err != nil {
				t.Fatal(err)
			}
			if port != "closed" {
				l, err := net.Listen("tcp", b.Addr())
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = l.Close() })
				if port == "of another node" {
					go answerAs(l, w.credentials(t, "r", "impostor", starling.RoleMachine))
				}
			}
			for range 2 {
				near, far := pair(t, a, b, KindBlob)
				if overTCP(near) {
					t.Fatal("the stream uses TCP")
				}
				sendRandom(t, far, near, 1000)
				near.link.tcp.retryAt.Add(int64(time.Hour)) // however slow this host is
			}
			if n := a.Stats().TCPFallbacks; n != 1 {
				t.Errorf("%d attempts, want one and then a pause", n)
			}
			tcpPair(t, a, w.listenTCP(t, "r", "c", starling.RoleMachine))
		})
	}
}

// answerAs accepts one TCP stream with the given certificate.
func answerAs(l net.Listener, c *pki.Credentials) {
	raw, err := l.Accept()
	if err != nil {
		return
	}
	conn := tls.Server(raw, pki.TLS{ALPN: tcpALPN, Current: func() *pki.Credentials { return c }}.Server())
	if _, err := io.ReadFull(conn, make([]byte, len(groupID{}))); err == nil {
		_, _ = conn.Write([]byte{byte(codeNone)})
	}
	_ = conn.Close()
}

// A caller that ignores the rules gets no stream.
func TestTCPPortChecksItsCallers(t *testing.T) {
	w := newWorld(t, "c")
	a := w.listenTCP(t, "r", "a", starling.RoleMachine)
	cache, server := w.listenTCP(t, "r", "cache", starling.RoleCache), w.listenTCP(t, "r", "server", starling.RoleServer)
	toCache, _ := pair(t, a, cache, KindBlob)
	toServer, _ := pair(t, a, server, KindControl)
	for name, c := range map[string]struct {
		as   *pki.Credentials
		to   *Endpoint
		id   groupID
		want code // codeNone: the handshake fails
	}{
		"an unknown connection":     {a.Credentials(), cache, groupID{1}, codeAbort},
		"another node's connection": {w.credentials(t, "r", "b", starling.RoleMachine), cache, toCache.link.tcp.id, codeAbort},
		"a role without chunks":     {a.Credentials(), server, toServer.link.tcp.id, codeFarRole},
		"another cluster":           {newWorld(t, "c").credentials(t, "r", "a", starling.RoleMachine), cache, toCache.link.tcp.id, codeNone},
	} {
		config := pki.TLS{ALPN: tcpALPN, Current: func() *pki.Credentials { return c.as }}.Client()
		config.VerifyConnection = nil
		conn, err := tls.Dial("tcp", c.to.Addr(), config)
		if err != nil {
			t.Fatal(err)
		}
		_, err = conn.Write(c.id[:])
		answer, readErr := io.ReadAll(conn)
		_ = conn.Close()
		if c.want == codeNone && (len(answer) > 0 || errors.Join(err, readErr) == nil) || c.want != codeNone && !bytes.Equal(answer, []byte{byte(c.want)}) {
			t.Errorf("%s: answer %v, %v", name, answer, errors.Join(err, readErr))
		}
		if len(c.to.queues[KindBlob]) > 0 {
			t.Errorf("%s: the stream was accepted", name)
		}
	}
}

func TestRevocationEndsTCPStreams(t *testing.T) {
	w := newWorld(t, "c")
	list := pki.NewRevocations("r")
	cache := listenWith(t, Config{Credentials: w.credentials(t, "r", "cache", starling.RoleCache).WithRevocations(list), TCP: true})
	m := w.listenTCP(t, "r", "m", starling.RoleMachine)
	near, far := tcpPair(t, m, cache)
	list.Set([]string{"m"})
	cache.ExpelRevoked()
	for _, c := range []*Conn{near, far} {
		if _, err := c.Read(make([]byte, 1)); err == nil || errors.Is(err, io.EOF) {
			t.Errorf("%s: %v", c, err)
		}
	}
	<-near.link.quic.Context().Done()
	if _, err := m.Dial(testContext(t), cache.Addr(), KindBlob); !errors.Is(err, starling.ErrForbidden) {
		t.Errorf("a new stream: %v", err)
	}
}

// A process that dies must not look like one that declined to answer.
func TestTruncatedTCPStreamIsUnavailable(t *testing.T) {
	w := newWorld(t, "c")
	near, far := tcpPair(t, w.listenTCP(t, "r", "a", starling.RoleMachine), w.listenTCP(t, "r", "b", starling.RoleMachine))
	far.stream.CancelWrite(0)
	if _, err := near.Read(make([]byte, 1)); !errors.Is(err, starling.ErrUnavailable) {
		t.Errorf("got %v", err)
	}
}

func TestCloseEndsABlockedTCPWrite(t *testing.T) {
	w := newWorld(t, "c")
	near, far := tcpPair(t, w.listenTCP(t, "r", "a", starling.RoleMachine), w.listenTCP(t, "r", "b", starling.RoleMachine))
	written := make(chan error, 1)
	go func() {
		_, err := far.Write(make([]byte, 64<<20))
		written <- err
	}()
	if _, err := near.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	closeAll(t, far)
	if err := <-written; !errors.Is(err, net.ErrClosed) {
		t.Errorf("got %v", err)
	}
}

func TestTCPPortInUse(t *testing.T) {
	w := newWorld(t, "c")
	first := w.listenTCP(t, "r", "a", starling.RoleMachine)
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", first.Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	_, err = Listen(Config{Bind: first.Addr(), Credentials: first.Credentials(), TCP: true})
	if err == nil || !strings.Contains(err.Error(), "transport.tcp") {
		t.Errorf("got %v", err)
	}
}
