package starling

import "testing"

func TestProgress(t *testing.T) {
	var a, b Progress
	a.Count(0, 100)
	a.Count(99, 100)
	b.Count(100, 100)
	b.Count(0, 0)
	if s := a.Add(b); s[0] != 2 || s[19] != 1 || s[20] != 1 || a[0] != 1 {
		t.Errorf("together %v, a %v", s, a)
	}
	if s := a.Add(Progress{1}); len(s) != len(a) {
		t.Errorf("what a stranger says is taken in: %v", s)
	}
}
