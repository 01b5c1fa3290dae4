package starling

import "testing"

func TestSlots(t *testing.T) {
	var a, b Slots
	for _, i := range []int{0, 7, 8, MaxCellMachines - 1} {
		a.Set(i)
	}
	a.Set(-1)
	a.Set(MaxCellMachines)
	b.Set(9)
	if !a.Has(0) || !a.Has(7) || !a.Has(8) || !a.Has(MaxCellMachines-1) || a.Has(9) || a.Has(-1) || a.Has(MaxCellMachines) || len(a) != (MaxCellMachines+7)/8 {
		t.Errorf("a is %v", a)
	}
	if !a.Disjoint(b) || !b.Disjoint(a) {
		t.Error("they are said to overlap")
	}
	u := b.Union(a)
	if !u.Has(9) || !u.Has(0) || !u.Has(MaxCellMachines-1) || a.Has(9) || a.Disjoint(u) {
		t.Errorf("the union is %v", u)
	}
}

func TestSlotsAreTakenAndFreed(t *testing.T) {
	var s Slots
	for want := range MaxCellMachines {
		if got := s.Free(); got != want {
			t.Fatalf("free: %d, want %d", got, want)
		}
		s.Set(want)
	}
	if got := s.Free(); got != -1 {
		t.Errorf("a full cell has slot %d", got)
	}
	s.Clear(700)
	s.Clear(-1)
	s.Clear(MaxCellMachines + 100)
	if got := s.Free(); got != 700 || s.Has(700) {
		t.Errorf("free: %d", got)
	}
}
