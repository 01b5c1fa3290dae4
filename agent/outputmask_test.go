package agent

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling"
)

func TestMaskWriterAtEverySplit(t *testing.T) {
	const text, want = "x abca abcabca token token-long aaaaaaaaa\n\xff\xfe\x01\x02 tok", "x *** ***bca *** *** ******a\n*** tok"
	for size := range len(text) {
		var out strings.Builder
		w := newMaskWriter(&out, []byte("abca\ntoken\ntoken-long\naaaa\n\xff\xfe\x01\x02"))
		for part := range slices.Chunk([]byte(text), size+1) {
			if _, err := w.Write(part); err != nil || len(w.pending) >= len("token-long") {
				t.Fatalf("holds %q: %v", w.pending, err)
			}
		}
		if err := w.Close(); err != nil || out.String() != want {
			t.Errorf("writes of %d bytes: %q, %v", size+1, out.String(), err)
		}
	}
}

func TestScrubFileAcrossBlocks(t *testing.T) {
	path := filepath.Join(t.TempDir(), outputName)
	for shift := range 8 {
		padding := strings.Repeat(".", scrubBlockBytes-1+shift)
		if err := errors.Join(os.WriteFile(path, []byte(padding+"sesame sesame"), 0o600), scrubFile(path, []string{"sesame"})); err != nil {
			t.Fatal(err)
		}
		if got := strings.TrimPrefix(readFileOr(path, ""), padding); got != "****** ******" {
			t.Errorf("shift %d: %.40q", shift, got)
		}
	}
}

func TestLogFilesHoldNoSecrets(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1", kept(t), func(c *Config) { c.Secrets = secretsTold })
	t.Cleanup(func() {
		if err := os.RemoveAll(vaultOf(m.dir)); err != nil {
			t.Error(err)
		}
	})
	r.leader.setGoal(goal(1, r.push(versionFiles("v1", "ok")), withSecrets(1), func(g *starling.Goal) {
		g.Deploy.Hooks = starling.Hooks{Pre: []string{"/bin/sh", "-c", "echo hook $URL"}, Timeout: starling.Duration(time.Minute)}
		g.Deploy.Run = []string{"/bin/sh", "-c", "echo app $DB_PASSWORD $(cat $STARLING_SECRETS_DIR/tls.key); exec sleep 300"}
	}))
	m.await(1, starling.MachineHealthy)
	eventually(t, 30*time.Second, "masked output is on disk", func() bool {
		return strings.Contains(readFileOr(m.app(outputName), ""), "hook db://u:***@db\napp *** ***\n")
	})

	older := m.app(outputName + ".1")
	if err := os.WriteFile(older, []byte("was DB_PASSWORD-value-1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r.leader.setGoal(goal(2, starling.Digest{}))
	m.await(2, starling.MachineHealthy)
	if got := readFileOr(older, ""); got != "was *******************\n" {
		t.Errorf("file of an older agent after the stop: %q", got)
	}
}
