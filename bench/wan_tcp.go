package bench

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// maxTCPSeconds bounds the reference stream to the bytes that the link carries in this time.
const maxTCPSeconds = 15

// measureTCP sends one stream with BBR from the home to the second region.
func (r *wanRun) measureTCP(ctx context.Context) (*Goodput, error) {
	mbit := r.link(0, 1).Mbit
	if r.UplinkMbit > 0 {
		mbit = min(mbit, float64(r.UplinkMbit))
	}
	total := min(r.Bytes, int64(mbit*bytesPerMbit*maxTCPSeconds))
	from, to := r.net.Hosts()[0], r.net.Hosts()[1]
	var l net.Listener
	err := from.Do(func() (err error) {
		cfg := net.ListenConfig{Control: useBBR}
		cfg.SetMultipathTCP(false)
		l, err = cfg.Listen(ctx, "tcp", from.IP+":0")
		return err
	})
	if err != nil {
		return nil, err
	}
	// The group's context ends with Wait at the latest. Closing only unblocks: the byte count decides on success.
	g, ctx := errgroup.WithContext(ctx)
	context.AfterFunc(ctx, func() { _ = l.Close() })
	g.Go(func() error {
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		buf := make([]byte, 1<<20)
		for left := total; left > 0 && err == nil; left -= int64(len(buf)) {
			_, err = conn.Write(buf[:min(left, int64(len(buf)))])
		}
		return err
	})
	received, began := progressCurve{{}}, time.Now()
	g.Go(func() error {
		conn, err := to.Dial(ctx, "tcp", l.Addr().String())
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		buf := make([]byte, 1<<20)
		for got := int64(0); got < total; {
			n, err := conn.Read(buf)
			if err != nil {
				return err
			}
			got += int64(n)
			if at := time.Since(began).Seconds(); got == total || at-received.last().seconds >= wanSampleEvery.Seconds() {
				received = append(received, progressPoint{at, float64(got)})
				r.Tell.Tell("TCP with BBR", float64(got)/1e6, float64(total)/1e6, "MB")
			}
		}
		return nil
	})
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return &Goodput{received.sustainedMbit(float64(total)), float64(total) / bytesPerMbit / received.last().seconds}, nil
}

// useBBR selects BBR for a listener; the connections that it accepts inherit it.
func useBBR(_, _ string, c syscall.RawConn) error {
	var set error
	err := c.Control(func(fd uintptr) { set = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, "bbr") })
	return errors.Join(err, set)
}
