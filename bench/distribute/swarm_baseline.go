package distribute

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/rig/lab"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/transport"
)

const baselineName = "quic-go"

// baseline measures the cost of QUIC alone: one stream, with GRO, from the first cache's host to the first
// machine's. It reads and writes no file and hashes nothing. Both ends run in this process.
func (c SwarmConfig) baseline(ctx context.Context, s *rig.Stand) (_ *Round, failed error) {
	if err := s.Shape(c.RateMbit); err != nil {
		return nil, err
	}
	ca, err := pki.NewCA("baseline", time.Now())
	if err != nil {
		return nil, err
	}
	sender, err := listenOn(ca, s.SeedHosts()[0])
	if err != nil {
		return nil, err
	}
	defer func() { failed = errors.Join(failed, sender.Close()) }()
	receiver, err := listenOn(ca, s.MachineHosts()[0])
	if err != nil {
		return nil, err
	}
	defer func() { failed = errors.Join(failed, receiver.Close()) }()

	before, err := rig.UsageOf([]int{os.Getpid()})
	if err != nil {
		return nil, err
	}
	began := time.Now()
	if err := sendZeros(ctx, sender, receiver, c.Bytes); err != nil {
		return nil, err
	}
	r := &Round{DoneS: []float64{time.Since(began).Seconds()}}
	after, err := rig.UsageOf([]int{os.Getpid()})
	r.finish(c.Bytes, after.CpuS-before.CpuS)
	return r, err
}

func listenOn(ca *pki.CA, h lab.Host) (e *transport.Endpoint, err error) {
	cert, key, err := ca.Issue(pki.Request{Name: h.Name, Region: "r", Roles: []starling.Role{starling.RoleMachine}, TTL: time.Hour}, time.Now())
	if err != nil {
		return nil, err
	}
	credentials, err := pki.Load(ca.CertPEM(), cert, key)
	if err != nil {
		return nil, err
	}
	err = h.Do(func() error {
		e, err = transport.Listen(transport.Config{Bind: net.JoinHostPort(h.IP, "0"), Credentials: credentials})
		return err
	})
	return e, err
}

// sendZeros moves n bytes over one stream.
func sendZeros(ctx context.Context, sender, receiver *transport.Endpoint, n int64) error {
	in, err := receiver.Dial(ctx, sender.Addr(), transport.KindBlob)
	if err != nil {
		return err
	}
	out, err := sender.Accept(ctx, transport.KindBlob)
	if err != nil {
		return errors.Join(err, in.Close())
	}
	g, ctx := errgroup.WithContext(ctx)
	context.AfterFunc(ctx, func() { _, _ = in.Close(), out.Close() }) // never fail; this ends a blocked side
	g.Go(func() error {
		block := make([]byte, 1<<20)
		for left := n; left > 0; left -= int64(len(block)) {
			if _, err := out.Write(block[:min(left, int64(len(block)))]); err != nil {
				return err
			}
		}
		return out.CloseWrite()
	})
	g.Go(func() error {
		_, err := io.Copy(io.Discard, in)
		return err
	})
	return g.Wait()
}
