//go:build linux

package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAPushIsRepeatedOnceIfACacheLostAChunk(t *testing.T) {
	digest := starling.DigestOf([]byte("artifact")).String()
	for _, c := range []struct {
		field                   string
		refusals, registrations int64
		code                    int
	}{{"manifest.chunks", 0, 1, 0}, {"manifest.chunks", 1, 2, 0}, {"manifest.chunks", 2, 2, exit.Usage}, {"app", 1, 1, exit.Usage}} {
		var registrations atomic.Int64
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			switch {
			case r.Method == http.MethodGet && r.URL.Path == "/v1/artifacts":
				fmt.Fprint(w, "[]")
			case r.URL.Path != "/v1/artifacts":
				fmt.Fprint(w, "{}")
			case registrations.Add(1) <= c.refusals:
				w.WriteHeader(http.StatusBadRequest)
				fmt.Fprintf(w, `{"status": 400, "kind": "invalid", "field": %q, "detail": "refused"}`, c.field)
			default:
				fmt.Fprintf(w, `{"digest": %q}`, digest)
			}
		}))
		t.Cleanup(srv.Close)
		out, errs, code := cli(t, "artifact", "push", "--quiet", "--addr", srv.URL, filepath.Dir(testenv.WriteFile(t, "data", "content")))
		if code != c.code || registrations.Load() != c.registrations || strings.Contains(out, digest) != (code == 0) {
			t.Errorf("%+v: exit %d after %d registrations:\n%s%s", c, code, registrations.Load(), out, errs)
		}
	}
}
