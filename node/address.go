package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/host/hostaddr"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const addressCheckEvery = 3 * time.Second

// ErrAddressChanged ends Run when the host has lost the address that was detected, and has another. Run it again
// with a newly finished Config. Apps keep running.
var ErrAddressChanged = errors.New("this host's address has changed")

// missingInterface is a field error that may be temporary, because interfaces can appear late during boot.
type missingInterface struct{ error }

func (e missingInterface) Unwrap() error { return e.error }

// resolveAdvertise turns an advertise setting that is not an address into one. A failure is kept for Run and
// Validate to report, because the file may be meant for another host.
func (c *Config) resolveAdvertise(s *settings) {
	if !hostaddr.Dynamic(c.Advertise) {
		return
	}
	s.advertiseFrom = c.Advertise
	addr, err := s.detectAddress()
	switch {
	case errors.Is(err, hostaddr.ErrNoInterface):
		s.advertiseErr = missingInterface{c.located(starling.Invalidf("advertise", "%v", err))}
	case err != nil:
		s.advertiseErr = fmt.Errorf("advertise: %w", err) // not a usage error, so systemd retries
	default:
		s.advertise = addr.String()
	}
}

func (s *settings) detectAddress() (netip.Addr, error) {
	return hostaddr.Resolve(s.advertiseFrom, s.routeTargets())
}

func (s *settings) routeTargets() []string {
	return slices.DeleteFunc(slices.Clone(s.servers), func(peer string) bool {
		host, _, err := net.SplitHostPort(peer)
		return err != nil || host == s.name // a host's own name often resolves to loopback
	})
}

// watchAddress returns ErrAddressChanged, or nil when ctx ends.
func (p *Process) watchAddress(ctx context.Context) error {
	if p.cfg.advertiseFrom == "" {
		return nil
	}
	have := netip.MustParseAddr(p.cfg.advertise)
	confirmed := p.cfg.advertiseFrom != hostaddr.Auto
	for retry.Sleep(ctx, addressCheckEvery) == nil {
		if !confirmed { // without a route it may have taken the address of a local bridge that was up first
			var routed netip.Addr
			if routed, confirmed = hostaddr.Routed(p.cfg.routeTargets()); confirmed && routed != have {
				return fmt.Errorf("%w from %s to %s", ErrAddressChanged, have, routed)
			}
		}
		if hostaddr.Assigned(have) {
			continue
		}
		if next, err := p.cfg.detectAddress(); err == nil && next != have {
			return fmt.Errorf("%w from %s to %s", ErrAddressChanged, have, next)
		}
	}
	return nil
}
