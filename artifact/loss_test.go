package artifact

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestPackTellsWhatIsLost(t *testing.T) {
	dir := t.TempDir()
	for i := range 7 {
		write(t, dir, fmt.Sprintf("bin/su%d", i), []byte("x"), 0o755|os.ModeSetuid)
	}
	write(t, dir, "plain", []byte("x"), 0o644)
	write(t, dir, "one", []byte("x"), 0o644)
	write(t, dir, "labelled", []byte("x"), 0o644)
	newest := time.Unix(1_900_000_000, 0)
	if err := os.Chtimes(filepath.Join(dir, "plain"), newest, newest); err != nil {
		t.Fatal(err)
	}
	if err := os.Link(filepath.Join(dir, "one"), filepath.Join(dir, "two")); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(dir, "skipped"), 0o755); err != nil {
		t.Fatal(err)
	}
	write(t, dir, "skipped/su", []byte("x"), 0o755|os.ModeSetuid)
	want := []string{lostHardLinks + ": ", lostSetID + ": bin/su"}
	attributes := unix.Lsetxattr(filepath.Join(dir, "labelled"), "user.colour", []byte("red"), 0) == nil
	if attributes {
		want = append(want, lostAttributes+": labelled")
	}
	if os.Geteuid() == 0 {
		write(t, dir, "ping", []byte("x"), 0o755)
		// struct vfs_cap_data of linux/capability.h, revision 2: cap_net_raw, effective and permitted.
		raw := []byte{1, 0, 0, 2, 0, 0x20, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}
		if unix.Lsetxattr(filepath.Join(dir, "ping"), "security.capability", raw, 0) == nil {
			want = append(want, lostCapabilities+": ping")
		}
		if err := os.Lchown(filepath.Join(dir, "plain"), 12345, 12345); err != nil {
			t.Fatal(err)
		}
		want = append(want, lostOwners+": plain")
	}
	var k kept
	p := Packing{Skip: func(name string) bool { return name == "skipped" }}
	m, err := p.Pack(context.Background(), openRoot(t, dir), k.sink)
	if err != nil {
		t.Fatal(err)
	}
	if slices.ContainsFunc(m.Files, func(f starling.File) bool { return strings.HasPrefix(f.Path, "skipped") }) {
		t.Error("what was to be skipped is in the manifest")
	}
	if !p.Newest.Equal(newest) {
		t.Errorf("the newest file is of %s", p.Newest)
	}
	var got []string
	for _, l := range p.Lost {
		got = append(got, l.String())
	}
	if len(got) != len(want) {
		t.Errorf("lost %q", got)
	}
	for _, w := range want {
		if !slices.ContainsFunc(got, func(s string) bool { return strings.HasPrefix(s, w) }) {
			t.Errorf("%q is not told: %q", w, got)
		}
	}
	i := slices.IndexFunc(p.Lost, func(l Loss) bool { return l.What == lostSetID })
	if i < 0 || p.Lost[i].Count != 7 || !strings.HasSuffix(p.Lost[i].String(), " and 2 more") {
		t.Errorf("of many: %v", p.Lost)
	}
	var none Packing
	if _, err := none.Pack(context.Background(), openRoot(t, sample(t)), k.sink); err != nil || len(none.Lost) > 0 {
		t.Errorf("of a plain tree %v is lost, %v", none.Lost, err)
	}
}

// Directories are listed at the same time: what is told is the same each time.
func TestLossesAreToldInOrder(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "original", []byte("x"), 0o644)
	for i := range 20 {
		write(t, dir, fmt.Sprintf("d%02d/su", i), []byte("x"), 0o755|os.ModeSetuid)
		if err := os.Link(filepath.Join(dir, "original"), filepath.Join(dir, fmt.Sprintf("d%02d/link", i))); err != nil {
			t.Fatal(err)
		}
	}
	want := []Loss{
		{What: lostHardLinks, Names: []string{"d01/link", "d02/link", "d03/link", "d04/link", "d05/link"}, Count: 20},
		{What: lostSetID, Names: []string{"d00/su", "d01/su", "d02/su", "d03/su", "d04/su"}, Count: 20},
	}
	for range 5 {
		var p Packing
		if _, err := p.Pack(t.Context(), openRoot(t, dir), func(Piece) error { return nil }); err != nil || !reflect.DeepEqual(p.Lost, want) {
			t.Fatalf("%v, %v", p.Lost, err)
		}
	}
}
