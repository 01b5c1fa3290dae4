// Package hostaddr finds the IP address at which others reach this host.
package hostaddr

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
)

// Auto asks for the address from which this host reaches its peers.
const Auto = "auto"

// ErrNoInterface means that a setting names no interface of this host.
var ErrNoInterface = errors.New("is not an IP address, a subnet, auto, or a network interface of this host")

// documentationAddrs have no route of their own, so the kernel chooses the default route for them.
var documentationAddrs = []string{"192.0.2.1:9", "[2001:db8::1]:9"}

var interfaceName = regexp.MustCompile(`^[a-zA-Z][\w.:@-]{0,14}$`)

// Dynamic reports whether a setting is Auto, a subnet, or could name an interface.
func Dynamic(setting string) bool {
	_, err := netip.ParsePrefix(setting)
	return err == nil || net.ParseIP(setting) == nil && interfaceName.MatchString(setting)
}

// Resolve returns the address for a dynamic setting. peers are host:port addresses that guide Auto. No packet is sent to them.
func Resolve(setting string, peers []string) (netip.Addr, error) {
	if setting == Auto {
		return detect(peers)
	}
	all, err := candidates(setting)
	if err != nil {
		return netip.Addr{}, err
	}
	if len(all) == 0 {
		return netip.Addr{}, fmt.Errorf("this host has no address in %s", setting)
	}
	return all[0], nil
}

// Assigned reports whether this host has an address. It is true if that cannot be determined.
func Assigned(addr netip.Addr) bool {
	all, err := net.InterfaceAddrs()
	return err != nil || slices.Contains(usable(all), addr)
}

// candidates lists the addresses of an interface or within a subnet.
func candidates(setting string) ([]netip.Addr, error) {
	if subnet, err := netip.ParsePrefix(setting); err == nil {
		all, err := net.InterfaceAddrs()
		return slices.DeleteFunc(usable(all), func(a netip.Addr) bool { return !subnet.Contains(a) }), err
	}
	iface, err := net.InterfaceByName(setting)
	if err != nil {
		return nil, fmt.Errorf("%q %w", setting, ErrNoInterface)
	}
	all, err := iface.Addrs()
	return usable(all), err
}

// usable leaves out link-local addresses, and puts IPv4 first.
func usable(addrs []net.Addr) (out []netip.Addr) {
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil && !p.Addr().IsLinkLocalUnicast() {
			out = append(out, p.Addr())
		}
	}
	slices.SortStableFunc(out, func(a, b netip.Addr) int { return a.BitLen() - b.BitLen() })
	return out
}

// Routed returns this host's address on the route to the first peer that has one, or on the default route.
func Routed(peers []string) (netip.Addr, bool) {
	for _, peer := range slices.Concat(peers, documentationAddrs) {
		conn, err := net.Dial("udp", peer)
		if err != nil {
			continue // no route, or no such name
		}
		local := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
		if conn.Close() == nil && !local.IsLinkLocalUnicast() {
			return local, true
		}
	}
	return netip.Addr{}, false
}

// InterfaceOf returns a setting that resolves to addr now and follows its interface later, or else addr itself.
func InterfaceOf(addr string) string {
	all, err := net.Interfaces()
	if err != nil {
		return addr
	}
	for _, iface := range all {
		if first, err := Resolve(iface.Name, nil); err == nil && Dynamic(iface.Name) && first.String() == addr {
			return iface.Name
		}
	}
	return addr
}

// detect tries the routes, and then the host's only address.
func detect(peers []string) (netip.Addr, error) {
	if addr, ok := Routed(peers); ok {
		return addr, nil
	}
	all, err := net.InterfaceAddrs()
	if err != nil {
		return netip.Addr{}, err
	}
	addrs := slices.DeleteFunc(usable(all), netip.Addr.IsLoopback)
	if len(addrs) != 1 {
		return netip.Addr{}, fmt.Errorf("this host has no default route and %d addresses: name an interface, a subnet or an address", len(addrs))
	}
	return addrs[0], nil
}
