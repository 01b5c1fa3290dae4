package lab

import (
	"errors"
	"fmt"
)

// Narrow limits the MTU of a host's link in both directions. It emulates a path MTU black hole: larger packets are
// dropped silently, and no host is notified.
func (l *Lab) Narrow(h Host, mtu int) error {
	var errs []error
	for _, o := range l.hosts {
		// Disable GSO, because a link accepts batched packets regardless of its MTU.
		errs = append(errs, run("ip -n "+o.Name+" link set eth0 gso_max_segs 1"))
	}
	return errors.Join(append(errs, run(fmt.Sprintf("ip link set %s mtu %d", h.port, mtu)))...)
}
