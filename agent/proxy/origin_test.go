package proxy

import (
	"net/netip"
	"testing"
)

func TestOnlyPrivateAddressesAreTrustedByDefault(t *testing.T) {
	for address, want := range map[string]bool{
		"127.0.0.1": true, "::1": true, "10.1.2.3": true, "172.17.255.1": true, "100.64.0.9": true, "fd00::1": true,
		"203.0.113.7": false, "2001:db8::1": false, "172.32.0.1": false,
	} {
		if got := new(Routes).trusts(netip.MustParseAddr(address)); got != want {
			t.Errorf("%s is trusted: %t", address, got)
		}
	}
}
