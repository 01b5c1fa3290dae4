package proxy

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/base/retry"
)

// answerAll serves control requests until the socket is closed.
func (s *server) answerAll(life context.Context, control net.Listener, answering *sync.WaitGroup) {
	for {
		switch c, err := control.Accept(); {
		case err == nil:
			answering.Go(func() { s.answer(life, c.(*net.UnixConn)) })
		case errors.Is(err, net.ErrClosed):
			return
		default:
			time.Sleep(acceptPause) // the agent reports a proxy that does not answer
		}
	}
}

// answer serves one control request. A wait ends early if the agent goes away or the proxy exits.
func (s *server) answer(life context.Context, c *net.UnixConn) {
	defer c.Close()
	var req request
	if c.SetReadDeadline(time.Now().Add(controlTimeout)) != nil || json.NewDecoder(io.LimitReader(c, maxMessageBytes)).Decode(&req) != nil ||
		c.SetReadDeadline(time.Time{}) != nil {
		return // the agent reports the missing answer
	}
	s.silence.Reset(agentSilence)
	ctx, cancel := context.WithCancel(life)
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, c) // only its end matters
		cancel()
	}()
	switch {
	case req.Routes != nil:
		s.route(*req.Routes)
	case req.Drain != 0:
		for _, p := range s.pools() {
			p.awaitDrained(ctx, strconv.Itoa(req.Drain))
		}
	case req.Watch:
		select {
		case <-s.retiring.Done():
		case <-ctx.Done():
		}
	case req.Retire:
		s.stopListening() // before the answer, so that the port is free
	case req.Finish:
		s.finish()
		for (s.busy.Load() > 0 || s.delivering()) && retry.Sleep(ctx, exitPoll) == nil {
		}
	case req.Close:
		s.finish()
		s.close()
	}
	status := s.status()
	if req.Traffic {
		status.Traffic = s.counter.take()
		_ = c.SetWriteDeadline(time.Now().Add(controlTimeout)) // fails only if the write does
	}
	answer, _ := json.Marshal(status) // plain data
	if !req.Listener || s.sendListener(c, answer) != nil {
		_, _ = c.Write(answer) // fails only if the agent is gone
	}
}

func (s *server) sendListener(c *net.UnixConn, answer []byte) error {
	raw, err := s.public.Listener.(*net.TCPListener).SyscallConn()
	if err != nil {
		return err
	}
	var sendErr error
	err = raw.Control(func(fd uintptr) { _, _, sendErr = c.WriteMsgUnix(answer, unix.UnixRights(int(fd)), nil) })
	return errors.Join(err, sendErr)
}

func (s *server) finish() {
	last := *s.public.pool.currentRoutes()
	last.FailFast = true
	s.public.pool.route(last)
	s.stopListening()
}
