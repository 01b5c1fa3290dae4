package access_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestAResetProofIsGoodOnceWithinFiveMinutes(t *testing.T) {
	file := filepath.Join(t.TempDir(), starling.ResetFile)
	b := servertest.NewBench(t, "us", func(c *server.Config) { c.ResetFile = file })
	b.Elect()
	digest := []byte(starling.DigestOf([]byte("proof")).String())
	for age, want := range map[time.Duration]error{298 * time.Second: nil, 302 * time.Second: starling.ErrForbidden} {
		if err := errors.Join(os.WriteFile(file, digest, 0o600), os.Chtimes(file, time.Time{}, b.Clock.Now().Add(-age))); err != nil {
			t.Fatal(err)
		}
		for _, want := range []error{want, starling.ErrForbidden} {
			if _, err := b.Server.Access.ResetToken(t.Context(), "proof"); !errors.Is(err, want) {
				t.Errorf("after %s: %v, want %v", age, err, want)
			}
		}
	}
}
