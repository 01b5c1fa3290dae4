package starling

import "testing"

func TestUnavailableLimit(t *testing.T) {
	for _, c := range []struct {
		setting        string
		machines, want int
	}{{"2", 100, 2}, {"25%", 1, 1}, {"25%", 7, 1}, {"25%", 10000, 2500}, {"29%", 100, 29}, {"100%", 3, 3}} {
		s := Strategy{MaxUnavailable: c.setting}
		if got, ok := s.UnavailableLimit(c.machines); !ok || got != c.want {
			t.Errorf("%+v: got %d, %t", c, got, ok)
		}
	}
	for _, setting := range []string{"0", "0%", "-1", "auto", "101%", "1.5", "some"} {
		if d := (DeploySpec{Strategy: Strategy{MaxUnavailable: setting}}); !IsInvalid(d.checkAvailability()) {
			t.Errorf("%q is accepted", setting)
		}
	}
}
