package server

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAResetProofIsGoodOnceWithinFiveMinutes(t *testing.T) {
	file := filepath.Join(t.TempDir(), starling.ResetFile)
	b := newBench(t, "us", func(c *Config) { c.ResetFile = file })
	b.elect()
	digest := []byte(starling.DigestOf([]byte("proof")).String())
	for age, want := range map[time.Duration]error{298 * time.Second: nil, 302 * time.Second: starling.ErrForbidden} {
		if err := errors.Join(os.WriteFile(file, digest, 0o600), os.Chtimes(file, time.Time{}, b.clock.Now().Add(-age))); err != nil {
			t.Fatal(err)
		}
		for _, want := range []error{want, starling.ErrForbidden} {
			if _, err := b.server.ResetToken(t.Context(), "proof"); !errors.Is(err, want) {
				t.Errorf("after %s: %v, want %v", age, err, want)
			}
		}
	}
}
