package hostaddr

import (
	"errors"
	"net/netip"
	"testing"
)

func TestResolve(t *testing.T) {
	loopback := netip.MustParseAddr("127.0.0.1")
	for _, setting := range []string{Auto, "lo", "127.0.0.0/8"} {
		if got, err := Resolve(setting, []string{"no port", "127.0.0.1:7471"}); got != loopback || err != nil || !Dynamic(setting) {
			t.Errorf("%s: %v, %v", setting, got, err)
		}
	}
	if _, err := Resolve("missing0", nil); !errors.Is(err, ErrNoInterface) {
		t.Errorf("an unknown interface: %v", err)
	}
	if got, err := Resolve("203.0.113.77/32", nil); err == nil {
		t.Errorf("a foreign subnet gave %v", got)
	}
	if !Assigned(loopback) || Assigned(netip.MustParseAddr("203.0.113.77")) {
		t.Error("Assigned is wrong")
	}
	for _, fixed := range []string{"", "10.0.0.5", "fd00::1", "10.0.0.5:7471", "web-1.example.com"} {
		if Dynamic(fixed) {
			t.Errorf("%q counts as dynamic", fixed)
		}
	}
}
