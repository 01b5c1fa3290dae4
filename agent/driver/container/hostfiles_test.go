package container

import (
	"os"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestOnlyUneditedFilesFollowTheHost(t *testing.T) {
	for content, want := range map[string]string{"original": "new", "original, edited": "original, edited", "": ""} {
		name := testenv.WriteFile(t, "hosts", content)
		must(t, os.WriteFile(name+generatedSuffix, []byte("original"), 0o600))
		must(t, updateUnlessEdited(name, "new"))
		if got, err := os.ReadFile(name); err != nil || string(got) != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}

func TestPrivateResolverKeepsReachableFallbacks(t *testing.T) {
	got := privateResolver("# note\nnameserver ::1\nnameserver 192.0.2.1\nnameserver 127.0.0.1\nnameserver 192.0.2.2\noptions ndots:2")
	if want := "nameserver 172.17.255.3\nnameserver 192.0.2.2\noptions ndots:2\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestUnreachableLoopbackNamesAreLeftOut(t *testing.T) {
	if got := privateHosts("127.0.0.9 db\n127.0.0.1 cache\n", "m1"); strings.Contains(got, "db") || !strings.Contains(got, "172.17.255.2\tcache") {
		t.Error(got)
	}
}
