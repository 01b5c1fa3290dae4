package removal

import (
	"fmt"
	"os"
	"testing"
)

func open(t *testing.T, dir string) *List {
	t.Helper()
	l, err := Open(dir)
	must(t, err)
	return l
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestRemovalLastsUntilTheDataIsErased(t *testing.T) {
	own, other := t.TempDir(), t.TempDir()
	id := open(t, other).ID()
	must(t, open(t, own).Note("s2", id))
	must(t, open(t, own).Remove("s2"))
	must(t, open(t, other).Check())
	must(t, open(t, other).Add(open(t, own).Removed()...))
	if open(t, other).Check() == nil {
		t.Error("the removed server may start")
	}
	must(t, open(t, own).Check())

	must(t, os.RemoveAll(other))
	must(t, open(t, other).Add(open(t, own).Removed()...))
	must(t, open(t, other).Check())
}

func TestRemovalsAreBounded(t *testing.T) {
	l := open(t, t.TempDir())
	must(t, l.Remove("never-seen"))
	must(t, l.Add("", "short"))
	if got := l.Removed(); len(got) != 0 {
		t.Errorf("removed: %q", got)
	}
	var ids []string
	for i := range maxRemoved + 1 {
		ids = append(ids, fmt.Sprintf("%010d", i))
	}
	must(t, l.Add(ids[:maxRemoved]...))
	must(t, l.Add(ids[maxRemoved]))
	if len(l.Removed()) != maxRemoved || l.Has(ids[0]) || !l.Has(ids[maxRemoved]) {
		t.Errorf("the oldest did not make room for the newest: %d are kept", len(l.Removed()))
	}
}
