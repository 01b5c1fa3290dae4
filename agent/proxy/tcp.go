package proxy

import (
	"errors"
	"io"
	"net"
	"sync"
	"time"
)

// forwardTCP connects a client to a backend. If none can be reached, the client's connection is reset.
func (c *client) forwardTCP(sendHeader bool) {
	c.server.busy.Add(1)
	defer c.server.busy.Add(-1)
	var app *conn
	b, f := c.pool.use(nil, func(b *backend, _ *Routes) (err error) {
		app, err = b.dial()
		return err
	})
	if f != nil {
		c.server.failures.add(f.withoutResponse())
		c.reset()
		return
	}
	defer c.pool.release(b)
	defer app.close()
	if sendHeader {
		_, _ = io.WriteString(app, ProxyHeader(c.origin.from, c.origin.to)) // splice passes a broken connection on
	}
	splice(c.conn, app)
}

// Splice copies between two TCP connections until both directions have ended. A half-close or a reset is passed on.
func Splice(a, b net.Conn) { splice(newConn(a.(*net.TCPConn)), newConn(b.(*net.TCPConn))) }

func splice(a, b *conn) {
	var copying sync.WaitGroup
	var backErr error
	copying.Go(func() { backErr = pass(a, b) })
	err := pass(b, a)
	copying.Wait()
	if err != nil {
		a.reset()
	}
	if backErr != nil {
		b.reset()
	}
}

// writeError is the failure of a copy's destination.
type writeError struct{ error }

func isWriteError(err error) bool {
	_, ok := errors.AsType[writeError](err)
	return ok
}

// pass copies until from's stream ends, and ends to's stream in the same way.
// It fails if to has gone. The caller then resets from, once the opposite direction has delivered to's last bytes.
func pass(to, from *conn) error {
	to.resetOnClose(true)
	err := copyBody(to, from, nil, &body{kind: untilClose})
	if isWriteError(err) {
		from.writeUntil(time.Now().Add(lingerTimeout)) // it may be blocked in a write, and never read
		return err
	}
	to.end(err)
	return nil
}
