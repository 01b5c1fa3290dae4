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

func TestRollbackAllowsForTheInheritedDelay(t *testing.T) {
	for earlier, want := range map[Duration]Duration{0: 0, 180: 480} {
		spec := DeploySpec{Strategy: Strategy{ProgressDeadline: earlier}}.WithAvailabilityOf(&DeploySpec{DeregisterDelay: 300})
		if got := spec.Strategy.ProgressDeadline; got != want {
			t.Errorf("progress_deadline %d became %d, want %d", earlier, got, want)
		}
	}
}

func TestSkippingAllHooksIncludesThoseOfBalancers(t *testing.T) {
	hooks := Hooks{Deregister: []string{"remove"}, Register: []string{"add"}}
	for _, all := range []bool{false, true} {
		if kept, _ := hooks.ForRollback(&hooks, all); kept.OnMachines() == all {
			t.Errorf("skipping all is %t: kept %+v", all, kept)
		}
	}
}
