package mounts

import (
	"os"
	"strings"
	"testing"
)

func TestPending(t *testing.T) {
	root := t.TempDir()
	for _, err := range []error{os.Mkdir(root+"/data", 0o700), os.Mkdir(root+"/my disk", 0o700), os.Symlink("data", root+"/link")} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ name, dir, table, mounted, want string }{
		{"not mounted", "@/data/starling", "UUID=1 @/data ext4 nofail 0 2", "", "@/data"},
		{"mounted", "@/data/starling", "UUID=1 @/data/ ext4 nofail 0 2", "/dev/b @/data ext4 rw 0 0", ""},
		{"the directory itself", "@/data", "UUID=1 @/data ext4", "", "@/data"},
		{"a similar name", "@/data2", "UUID=1 @/data ext4 defaults", "", ""},
		{"noauto", "@/data", "UUID=1 @/data ext4 ro,noauto", "", ""},
		{"a comment", "@/data", "#UUID=1 @/data ext4 defaults\n\n", "", ""},
		{"a space", "@/my disk/s", `UUID=1 @/my\040disk ext4 defaults`, "", "@/my disk"},
		{"a link", "@/link/s", "UUID=1 @/link ext4 defaults", "/dev/b @/data ext4 rw 0 0", ""},
		{"the root", "@/data", "UUID=1 / ext4 defaults", "", ""},
	} {
		in := strings.NewReplacer("@", root).Replace
		if got := pending(in(c.dir), in(c.table), in(c.mounted)); got != in(c.want) {
			t.Errorf("%s: %q is pending, want %q", c.name, got, in(c.want))
		}
	}
}
