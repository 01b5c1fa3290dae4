package stripe

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"
)

const subflowIdleTimeout = 15 * time.Second

// Subflow is a connection of its own with one stream.
type Subflow struct {
	Conn   *quic.Conn
	Stream *quic.Stream
	// Release is called when the group has finished with the connection. If drain is true, data that
	// was written must still be delivered. Otherwise the connection is to be closed now.
	Release func(drain bool)
}

type subflow struct {
	Subflow
	group    *Group
	inFlight atomic.Int64 // sent, not yet acknowledged
	toAck    atomic.Int64 // received, not yet acknowledged
	ackDue   signal
	readDone chan struct{}
}

// run serves an attached subflow. Either side may end it by closing its direction; both read to the end.
func (g *Group) run(conn Subflow) {
	s := &subflow{Subflow: conn, group: g, ackDue: newSignal(), readDone: make(chan struct{})}
	ctx, abort := context.WithCancelCause(g.ctx)
	defer abort(nil)
	stop := context.AfterFunc(ctx, func() { s.Release(false) })
	go func() {
		defer close(s.readDone)
		if err := s.read(); err != io.EOF {
			abort(err)
		}
	}()
	err := s.write()
	closing := ctx.Err() == nil // the peer's last segments will not be acknowledged
	if err == nil && closing {
		err = s.Stream.Close()
	}
	if err != nil {
		abort(err)
	}
	<-s.readDone
	g.settle(s.inFlight.Load())
	if ctx.Err() == nil && stop() {
		s.Release(true)
	} else if closing || s.inFlight.Load() > 0 {
		g.cfg.Fail(context.Cause(ctx))
	}
}

// write sends segments and acknowledgements until the subflow is idle, surplus or closed. It detaches the subflow.
func (s *subflow) write() (err error) {
	g := s.group
	idle := time.NewTimer(subflowIdleTimeout)
	defer idle.Stop()
	for open := true; open && err == nil; idle.Reset(subflowIdleTimeout) {
		if g.detachAbove(g.cfg.Pool.share()) {
			return nil
		}
		select {
		case f := <-g.segments:
			s.inFlight.Add(int64(len(f.payload())))
			err = f.write(s.Stream, g.status())
		case <-s.ackDue:
			if n := s.toAck.Swap(0); n > 0 {
				err = newFrame(header{kind: frameAck, value: n}, 0).write(s.Stream, g.status())
			}
		case <-idle.C:
			open = false
		case <-s.readDone:
			open = false
		}
	}
	g.detachAbove(0)
	return err
}

func (s *subflow) read() error {
	last := s.Conn.ConnectionStats()
	for {
		f, err := readFrame(s.Stream)
		if err != nil {
			return err
		}
		stream := s.group.received(f.header)
		switch {
		case f.kind == frameData:
			s.toAck.Add(int64(len(f.payload())))
			s.ackDue.notify()
			if stream != nil {
				stream.deliver(f)
			}
		case f.kind == frameAck && f.value > 0 && f.value <= s.inFlight.Load():
			now := s.Conn.ConnectionStats()
			s.inFlight.Add(-f.value)
			s.group.observe(now.LatestRTT, f.value, int64(now.PacketsSent-last.PacketsSent), int64(now.PacketsLost-last.PacketsLost))
			s.group.settle(f.value)
			last = now
		default:
			return fmt.Errorf("%w: type %d with value %d on a subflow", errProtocol, f.kind, f.value)
		}
	}
}
